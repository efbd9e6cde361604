package state

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Layer is a qcow2 overlay over a disk that is to be merged into it. A live migration lays one so that only its clusters
// have to be sent. A snapshot's overlay is one until the snapshot is recorded, and again at the end of its merge. While
// the guest's domain has it, it holds writes that are nowhere else. The record names it from before its file exists
// until that is deleted, even if the operation ends in between.
type Layer struct {
	Base string `json:"base"` // the path of the disk
	Top  string `json:"top"`  // a path in the pool of the disk
	// Needed is set while Base is known to be incomplete without Top. It is cleared while a merge may be under way.
	Needed bool `json:"needed,omitempty"`
}

// NoteLayer adds a layer to an instance, changes it or removes it.
type NoteLayer struct {
	Epoch    uint64       `json:"epoch"`
	Instance spec.Address `json:"instance"`
	UUID     string       `json:"uuid"`
	Layer    Layer        `json:"layer"`
	Gone     bool         `json:"gone,omitempty"`
	// Trash is the file of a layer that is Gone, if it goes to the trash.
	Trash *HostedDisk `json:"trash,omitempty"`
}

// LayersOn returns the instance's layers over any of some disks.
func (in *Instance) LayersOn(disks []Disk) (all []Layer) {
	for _, l := range in.Layers {
		if hasFile(disks, l.Base) {
			all = append(all, l)
		}
	}
	return all
}

// BelowLayers returns files with each Top replaced by its Base.
func BelowLayers(files []string, layers []Layer) []string {
	for _, l := range layers {
		if i := slices.Index(files, l.Top); i >= 0 {
			files = slices.Clone(files)
			files[i] = l.Base
		}
	}
	return files
}

// Over describes the file of the layer, given the disk below it.
func (l Layer) Over(base Disk) Disk {
	return Disk{Role: DiskData, Path: l.Top, Format: base.Format, Bytes: base.Bytes, Pool: base.Pool}
}

// LayerFile returns where a layer over a disk of the instance is.
func (in *Instance) LayerFile(l Layer) HostedDisk {
	d := in.Disks[slices.IndexFunc(in.Disks, func(d Disk) bool { return d.Path == l.Base })]
	return HostedDisk{in.Host, in.PoolOf(d), l.Over(d)}
}

func (t *transition) noteLayer(c *NoteLayer) *Refusal {
	if refused := t.requireLevel(levelDrift); refused != nil {
		return refused
	}
	if c.Epoch != t.entry.Term {
		return refuse(WrongEpoch, "another leader was elected before the layer %s was recorded", c.Layer.Top)
	}
	in, ok := t.Instances.Get(string(c.Instance))
	if !ok || in.UUID != c.UUID {
		return refuse(Unknown, "%s is not in the record", c.Instance)
	}
	layers := slices.DeleteFunc(slices.Clone(in.Layers), func(l Layer) bool { return l.Top == c.Layer.Top })
	if !c.Gone {
		layers = append(layers, c.Layer)
	} else if c.Trash != nil {
		t.trashLayer(in, c.Layer, *c.Trash, fmt.Sprint("layer-", t.Index))
	}
	t.setLayers(in, layers)
	return nil
}

func (t *transition) setLayers(old *Instance, layers []Layer) {
	in := *old
	in.Layers = layers
	if len(layers) == 0 {
		in.Layers = nil // as it is after a snapshot
	}
	t.setInstance(&in)
}

// trashLayer moves the file of a layer to the trash, for as long as its disk would stay there.
func (t *transition) trashLayer(in *Instance, l Layer, f HostedDisk, name string) {
	there := *in
	there.Host, there.Pool, there.TrashRetention = t.currentAddress(f.Host), f.Pool, t.retentionOf(in, Disk{Path: l.Base})
	if !t.joinTrashedDisk(in, there.Host, l) && !t.HasInTrash(there.Host, f.Pool, l.Top) {
		t.trashDisks(&Operation{ID: name}, &there, []Disk{f.Disk})
	}
}

// joinTrashedDisk moves a layer to the trash entry of its disk, so that no revert brings the disk back alone. It
// reports whether the layer's host has such an entry. An adopted guest leaves disks with the same paths on others.
func (t *transition) joinTrashedDisk(in *Instance, host spec.Address, l Layer) bool {
	for id, old := range t.Trash.Prefix(in.UUID + "-") {
		at := slices.IndexFunc(old.Disks, func(d Disk) bool { return d.Path == l.Base })
		if at < 0 || old.IsReplica() || old.Host != host {
			continue
		}
		if !hasFile(old.Disks, l.Top) {
			trash, file := *old, l.Over(old.Disks[at])
			t.takeOutOfTrash(HostedDisk{old.Host, old.PoolOf(file), file})
			trash.Disks, trash.Layers = append(slices.Clip(old.Disks), file), append(slices.Clip(old.Layers), l)
			t.Trash = t.Trash.With(id, &trash)
		}
		return true
	}
	return false
}

// hasOneDisk reports whether the entry has one disk, and no other files than its layers.
func (trash *Trash) hasOneDisk() bool { return len(trash.Disks) == 1+len(trash.Layers) }

// followLayers keeps the layers of an instance with its disks at the end of an operation. Those over the disks that it
// has left go to the trash, unless its replica has them. before is the instance as it was, and may be nil. A CheckReady
// can end beside a migration, which still needs the layers at its destination.
func (t *transition) followLayers(op *Operation, before *Instance) {
	if before == nil || len(before.Layers) == 0 || op.Action == Forget || op.Action == CheckReady {
		return
	}
	var kept []Layer
	if now, ok := t.Instances.Get(string(op.Instance)); ok {
		kept = before.LayersOn(now.Disks)
		t.setLayers(now, kept)
	}
	for n, l := range before.LayersOn(before.Disks) {
		if !slices.Contains(kept, l) && !t.isInCopy(before, before.Host, l.Top) {
			t.trashLayer(before, l, before.LayerFile(l), fmt.Sprintf("%s-layer%d", op.ID, n))
		}
	}
}

// resolveLayers forgets the layers of an instance that was resolved, because resolve copies a disk together with its
// overlays. It can't do that on a fenced host.
func (t *transition) resolveLayers(before *Instance) {
	now, ok := t.Instances.Get(string(before.Address))
	if !ok || len(before.Layers) == 0 {
		return
	}
	var kept []Layer
	if t.HostMode(now.Host) == spec.ModeFenced {
		kept = before.LayersOn(now.Disks)
	}
	t.setLayers(now, kept)
}
