package state

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Swap is one disk that a revert takes out of the trash.
type Swap struct {
	Trash string `json:"trash"` // the ID of its entry
	Disk  int    `json:"disk"`  // the position in Instance.Disks of the one that it replaces
	// Copy is set if the instance has moved to another pool or host since, or the disk has a layer. The instance then
	// gets a copy.
	Copy bool `json:"copy,omitempty"`
}

// Revertible reports whether the entry is one disk that a revert can bring back.
func (trash *Trash) Revertible() bool { return trash.Replaced() || trash.restoredPosition() >= 0 }

// DiskName describes the disk of a revertible entry for people.
func (trash *Trash) DiskName() string {
	switch d := trash.Disks[0]; {
	case d.IsVolume():
		return string(d.Volume.Address)
	case d.Role == DiskData:
		return "data disk " + d.Path
	default:
		return d.Role + " disk"
	}
}

// restoredPosition returns the position of the entry's disk among those that a restore replaced. It returns
// -1 for a root disk, and for all other entries. See trashRestoredOver.
func (trash *Trash) restoredPosition() int {
	suffix, ok := strings.CutPrefix(trash.ID, trash.UUID+"-"+trash.Operation+"-")
	if n, err := strconv.Atoi(suffix); ok && err == nil && trash.hasOneDisk() {
		return n
	}
	return -1
}

// StepCopied is committed with the paths of the copies that a revert has made.
const StepCopied = "copied"

// Swaps pairs revertible entries with the disks that took their places. The error completes "it can't be reverted: ".
func (in *Instance) Swaps(entries []*Trash) (swaps []Swap, err error) {
	disks := in.BackedUpDisks()
	for _, trash := range entries {
		old := trash.Disks[0]
		at := slices.IndexFunc(disks, func(d NamedDisk) bool {
			return d.Volume.UUID == old.Volume.UUID && (d.IsVolume() || d.lineage() == old.lineage())
		})
		if at < 0 {
			at = slices.IndexFunc(disks, func(d NamedDisk) bool { return d.standsFor(trash) })
		}
		switch {
		case at < 0 && old.IsVolume():
			return nil, fmt.Errorf("%s is no longer attached to it", old.Volume.Address)
		case at < 0:
			return nil, fmt.Errorf("it no longer has the disk that replaced %s", old.Path)
		}
		now := disks[at]
		disks = slices.Delete(disks, at, at+1)
		// An adopted guest can use a file in any folder that its host has.
		inReach := PoolKey(trash.Host, trash.Pool) == PoolKey(in.Host, in.PoolOf(now.Disk)) ||
			in.Found != nil && !now.IsVolume() && (trash.Host == in.Host || trash.Pool.Shared)
		tooSmall := !trash.Pool.Traits().Grows && old.MiB() < now.MiB()
		swaps = append(swaps, Swap{Trash: trash.ID, Disk: now.Index, Copy: !inReach || tooSmall || trash.Layers != nil})
	}
	return swaps, nil
}

// standsFor reports whether the disk has the role of the entry's. A data disk that was restored before FirstPath was
// recorded must still be at the position that its file is named after.
func (d NamedDisk) standsFor(trash *Trash) bool {
	if d.Role != trash.Disks[0].Role || d.IsVolume() {
		return false
	}
	return d.Role != DiskData || d.Name == DiskData+strconv.Itoa(trash.restoredPosition()) &&
		strings.Contains(path.Base(d.lineage()), "-"+d.Name+"-g")
}

// RevertedTrash returns the IDs of the entries that the revert of a rebuild or restore brings back.
func (o *Operation) RevertedTrash() []string {
	if len(o.Swaps) == 0 {
		return []string{o.Trash}
	}
	ids := make([]string, len(o.Swaps))
	for i, s := range o.Swaps {
		ids[i] = s.Trash
	}
	return ids
}

// findSwaps returns the swaps of a revert as the instance is now, or a refusal if one of them is no longer possible.
func (t *transition) findSwaps(op *Operation) ([]Swap, *Refusal) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return nil, refuse(WrongPhase, "%s is not in the record", op.Instance)
	}
	var entries []*Trash
	for _, id := range op.RevertedTrash() {
		trash, refused := t.findRestorableTrash(id)
		if refused != nil {
			return nil, refused
		}
		if !trash.Revertible() || trash.UUID != in.UUID {
			return nil, refuse(Invalid, "operation %s: %s in the trash is no disk of %s", op.ID, id, op.Instance)
		}
		entries = append(entries, trash)
	}
	swaps, err := in.Swaps(entries)
	if err != nil {
		return nil, refuse(WrongPhase, "%s can't be reverted: %v", op.Instance, err)
	}
	return swaps, nil
}

// prepareSwaps extends the retention of the disks that a revert will bring back.
func (t *transition) prepareSwaps(op *Operation) *Refusal {
	if refused := t.requireLevel(levelIdentity); refused != nil {
		return refused
	}
	swaps, refused := t.findSwaps(op)
	for _, s := range swaps {
		in, _ := t.Instances.Get(string(op.Instance))
		trash, _ := t.Trash.Get(s.Trash)
		t.extendRetention(new(*trash), max(in.TrashRetention, t.volumeRetention(trash.Disks[0])))
	}
	return refused
}

// withSwaps returns a copy of the instance with the disks from the trash, grown to the sizes of the current ones. The
// operation sets the paths of copied disks.
func (t *transition) withSwaps(in *Instance, swaps []Swap) *Instance {
	b := new(*in)
	disks := slices.Clone(in.Disks)
	for _, s := range swaps {
		trash, _ := t.Trash.Get(s.Trash)
		if trash.Replaced() {
			b = in.withRootDisk(trash) // for its image
		}
		d, now := trash.Disks[0], in.Disks[s.Disk]
		d.Role, d.Volume, d.Pool, d.Bytes = now.Role, now.Volume, now.Pool, max(d.Bytes, now.Bytes)
		if !s.Copy && PoolKey(in.Host, trash.Pool) != PoolKey(in.Host, in.PoolOf(now)) {
			d.Pool = trash.Pool
		}
		if s.Copy {
			d.Format = FormatAfterMove(d, trash.Pool, in.PoolOf(now))
		}
		disks[s.Disk] = d
	}
	b.Disks = disks
	return b
}

// recordSwaps takes the disks that a revert has brought back out of the trash. The originals of copied disks expire
// there, but can't be reverted to again.
func (t *transition) recordSwaps(op *Operation) {
	for _, s := range op.Swaps {
		trash, ok := t.Trash.Get(s.Trash)
		t.Trash = t.Trash.Without(s.Trash)
		if ok && s.Copy {
			left := *trash
			left.ID, left.Was, left.Parts, left.PoolLost, left.Newer = trash.ID+".copied", nil, 0, false, false
			t.Trash = t.Trash.With(left.ID, &left)
		}
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && len(op.Swaps) > 0 {
		t.recordAttachedVolumes(in)
	}
}
