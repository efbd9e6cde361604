package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// MergeJob says where a host may be writing into a base in the trash.
type MergeJob struct {
	Host spec.Address `json:"host"`
	UUID string       `json:"uuid"` // for which the host's EndCopy ends the job

	// Top is the overlay that is merged. If it is a base too, Seal is its snapshot's, and Above the file on it, if any.
	Top   string `json:"top"`
	Seal  string `json:"seal,omitempty"`
	Above string `json:"above,omitempty"`
}

// MergeBase notes a stage of the merge of an overlay into a base in the trash. The overlay stays right throughout, so
// the merge can be given up at any time before the base takes its place.
type MergeBase struct {
	Epoch uint64 `json:"epoch"`
	Trash string `json:"trash"` // the ID of the base
	// Job is committed before the first write.
	Job *MergeJob `json:"job,omitempty"`
	// Replaces is the overlay whose data the base has now. If that is a disk of Instance, it stays as a Layer until the
	// guest has left it. The file of a snapshot, or of a volume without an instance, goes to the trash.
	Replaces string       `json:"replaces,omitempty"`
	Instance spec.Address `json:"instance,omitempty"`
	Used     int64        `json:"used,omitempty"` // the room that the base takes now, in bytes
}

// WhyUnmergeable says why the record allows no merge into a base of the trash now, or returns "".
func (st State) WhyUnmergeable(trash *Trash) string {
	t := transition{State: st}
	switch op := st.OperationOn(trash.Disks[0].OwnerUUID()); {
	case trash.Doubted || !trash.Over(st.Time) || trash.Purged == nil && t.purgesSuspended():
		return "it isn't due"
	case st.Site.Holds():
		return "the site is shut down"
	case st.IsHeld(trash.Instance.Tenant()) || st.Restoration.NeedsTakeover():
		return "the record was restored"
	case op != nil:
		return "operation " + op.ID + " needs the disk"
	}
	return ""
}

// PartIn returns the snapshot that has a base, and the position of that part. The snapshot is nil if there is none.
func (st State) PartIn(file string) (*DiskSnapshot, int) {
	for _, s := range st.Snapshots.All() {
		if n := slices.IndexFunc(s.Parts, func(p SnapshotPart) bool { return p.IsBase() && p.Disk.Path == file }); n >= 0 {
			return s, n
		}
	}
	return nil, -1
}

func (t *transition) mergeBase(c *MergeBase) *Refusal {
	if refused := t.requireLevel(levelDefaults); refused != nil {
		return refused
	}
	trash, ok := t.Trash.Get(c.Trash)
	switch {
	case c.Epoch != t.entry.Term:
		return refuse(WrongEpoch, "another leader was elected during the merge into %s", c.Trash)
	case !ok || trash.Seal == "":
		return refuse(Unknown, "the trash has no base %s", c.Trash)
	case t.WhyUnmergeable(trash) != "":
		return refuse(NotReady, "%s", t.WhyUnmergeable(trash))
	case c.Job != nil:
		next := *trash
		next.Merge = c.Job
		t.Trash = t.Trash.With(next.ID, &next)
		return nil
	case trash.Merge == nil:
		return refuse(WrongPhase, "no merge into %s has begun", trash.Disks[0].Path)
	}
	if refused := t.putBaseInPlace(trash, c); refused != nil {
		return refused
	}
	t.Trash = t.Trash.Without(trash.ID)
	t.setLastUse(func(base HostedDisk, last time.Time) bool { // The merge has written to both.
		return base.Key() == trash.base().Key() && trash.MayBeOthers() || base.Disk.Path == trash.Merge.Above && !last.IsZero()
	})
	t.addEvent(trash.deletionEvent())
	return nil
}

// putBaseInPlace gives a base to the guest, the volume or the snapshot that has its overlay.
func (t *transition) putBaseInPlace(trash *Trash, c *MergeBase) *Refusal {
	base, spent := trash.Disks[0].Path, trash.Disks[0]
	spent.Path = c.Replaces
	in, _ := t.Instances.Get(string(c.Instance))
	switch s, n := t.PartIn(c.Replaces); {
	case s != nil:
		next := *s
		next.Parts = slices.Clone(s.Parts)
		next.Parts[n].Disk.Path, next.Parts[n].Used = base, c.Used
		if s.Disk.Path == c.Replaces {
			next.Disk.Path = base
		}
		t.Snapshots = t.Snapshots.With(string(s.Address), &next)
		t.trashSpentPart(trash.Instance, trash.Host, s.Parts[n])
	case in != nil && in.Phase == Active && len(in.Layers) == 0 && hasFile(in.Disks, c.Replaces):
		t.replaceFile(in.Address, c.Replaces, base)
		t.raiseGeneration(in.Address)
		in, _ = t.Instances.Get(string(in.Address))
		t.setLayers(in, []Layer{{Base: base, Top: c.Replaces}})
	case t.VolumeIn(c.Replaces) != nil && t.VolumeIn(c.Replaces).Instance == "":
		t.replaceFile("", c.Replaces, base)
		t.trashSpentPart(trash.Instance, trash.Host, SnapshotPart{Pool: trash.Pool, Disk: spent})
	default:
		return refuse(Stale, "%s is no longer the file of a disk or of a snapshot", c.Replaces)
	}
	return nil
}

// trashPart moves the file of a snapshot at an address to the trash.
func (t *transition) trashPart(address, host spec.Address, p SnapshotPart, retention time.Duration) {
	trash := t.trashOfPart(address, host, p, retention)
	t.Trash = t.Trash.With(trash.ID, trash)
}

// trashSpentPart moves a file whose data is elsewhere now to the trash, where it is due at once.
func (t *transition) trashSpentPart(address, host spec.Address, p SnapshotPart) {
	trash := t.trashOfPart(address, host, p, 0)
	trash.Spent = true
	t.Trash = t.Trash.With(trash.ID, trash)
}

func (t *transition) trashOfPart(address, host spec.Address, p SnapshotPart, retention time.Duration) *Trash {
	name := p.Disk.Path // novaplan uses no name for two files.
	if OwnerOfFile(name) == "" {
		name += p.Seal
	}
	id := InstanceUUID(t.ClusterID, spec.Address(name), 0)
	trash := &Trash{
		ID: id, Instance: address, UUID: id, Host: host, Pool: p.Pool, Disks: []Disk{p.Disk}, Seal: p.Seal, Used: p.Used,
		LastUse: p.LastUse, At: t.Time, Expires: t.Time.Add(retention),
	}
	if p.IsBase() {
		trash.ID = basePrefix + id
	}
	return trash
}

// recordDeletedSnapshots moves the files of snapshots that a takeover has found to be deleted to the trash. A merge may
// have made one of them a disk or another snapshot's base.
func (t *transition) recordDeletedSnapshots(c *RecordFound) {
	if len(c.Unsealed)+len(c.Bases) == 0 {
		return
	}
	for _, address := range c.Unsealed {
		t.discardSnapshot(address, snapshotRetention)
	}
	const unknownSeal = "none" // No seal has that token.
	for _, base := range c.Bases {
		part := SnapshotPart{Pool: base.Pool, Disk: base.Disk, Seal: unknownSeal}
		t.trashPart(spec.NewAddress("snapshot", "deleted"), base.Host, part, snapshotRetention)
	}
	holder := t.Holders()
	for id, trash := range t.TrashedBases() {
		if holder(trash) != "" {
			t.Trash = t.Trash.Without(id)
		}
	}
}
