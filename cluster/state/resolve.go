package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Resolve records which copy of a guest an operator keeps. It ends the instance's operations, moves the other files to
// the trash, and leaves the instance frozen until its domains match the record.
type Resolve struct {
	// Generation and Operation are the instance's generation and running operation when its copies were read.
	Generation uint64 `json:"generation"`
	Operation  string `json:"operation,omitempty"`
	// Kept has the host and the disks of the kept copy, and a generation above that of every domain.
	Kept Instance `json:"kept"`
	// Finishes is set if Kept is the result of the operation, which then counts as done.
	Finishes bool `json:"finishes,omitempty"`
	// Stamped is set if Kept comes from a stamp that is newer than the record, so that all of its fields count.
	Stamped bool `json:"stamped,omitempty"`
	// Discarded are the other complete copies, with only the disks in which they differ. A revert can bring them back.
	Discarded []Instance `json:"discarded,omitempty"`
	// Litter are the remaining files that go to the trash.
	Litter []HostedDisk `json:"litter,omitempty"`
	// Spoiled are the snapshots whose bases the guest writes to, or that stand on those. SpoiledTrash are such former disks,
	// which become Litter.
	Spoiled      []spec.Address `json:"spoiled,omitempty"`
	SpoiledTrash []HostedDisk   `json:"spoiled_trash,omitempty"`
	Why          string         `json:"why"` // a clause for the history
	By           string         `json:"by,omitempty"`
}

// HostedDisk is a file, and where it is.
type HostedDisk struct {
	Host spec.Address `json:"host"`
	Pool Pool         `json:"pool"`
	Disk Disk         `json:"disk"`
}

// Key is equal for two values that mean the same file.
func (f HostedDisk) Key() string { return PoolKey(f.Host, f.Pool) + keySep + f.Disk.Path }

// Hosted returns where the instance has a disk.
func (in *Instance) Hosted(d Disk) HostedDisk { return HostedDisk{in.Host, in.PoolOf(d), d} }

// Unresolved is the Instance.Why between a Resolve and the thaw that follows it.
const Unresolved = "a copy was chosen, and its hosts don't match that yet"

// resolvePrefix begins the Trash.Operation of the entries that a Resolve makes.
const resolvePrefix = "resolve-"

// IsFromResolve reports whether a Resolve has made the entry.
func (trash *Trash) IsFromResolve() bool { return strings.HasPrefix(trash.Operation, resolvePrefix) }

func (t *transition) resolve(c *Resolve) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	address := c.Kept.Address
	old, ok := t.Instances.Get(string(address))
	if !ok || old.UUID != c.Kept.UUID {
		return refuse(Unknown, "%s is not in the record", address)
	}
	op := t.Busy(address)
	if old.Generation != c.Generation || op == nil && c.Operation != "" || op != nil && op.ID != c.Operation {
		return refuse(WrongPhase, "%s has changed since its copies were read", address)
	}
	if c.Kept.Host == "" || c.Kept.Generation <= old.Generation {
		return refuse(Invalid, "the kept copy of %s needs a host, and a generation above %d", address, old.Generation)
	}
	before := t.Trash
	if refused := t.endResolved(c, op); refused != nil {
		return refused
	}
	for _, snapshot := range c.Spoiled {
		t.discardSnapshot(snapshot, snapshotRetention)
	}
	for _, f := range c.SpoiledTrash {
		t.takeOutOfTrash(f)
	}
	t.recordKept(c)
	t.resolveLayers(old)
	t.renewLitter(c)
	t.trashDiscarded(c, old)
	for _, l := range old.Layers {
		host := old.Host
		if op != nil && !hasFile(old.Disks, l.Base) { // It is at the destination of a migration.
			host = op.To
		}
		t.joinTrashedDisk(old, host, l)
	}
	// The choice may be wrong, so even an instance without retention keeps the other copy for a while.
	for _, trash := range Changed(before, t.Trash) {
		t.extendRetention(new(*trash), spec.DefaultTrashRetention)
	}
	t.addEvent(Event{Kind: "instance", Address: address, By: c.By, Message: c.Why})
	return nil
}

// endResolved withdraws the instance's pending operations, and ends op, which may be nil.
func (t *transition) endResolved(c *Resolve, op *Operation) *Refusal {
	for _, other := range slices.Collect(t.Open()) {
		if other.Instance == c.Kept.Address {
			t.withdrawOperation(other.ID, c.Why)
		}
	}
	if op == nil {
		return nil
	}
	if !c.Finishes {
		t.undoOperation(op, Revoked, c.Why)
		return nil
	}
	t.cancelDependents(op.ID, "resolved") // They may count on a guest that runs.
	running := *op
	running.Phase = Running
	t.setOperation(&running)
	finish := &Finish{Operation: op.ID, Epoch: op.Epoch}
	if op.Volume == nil || op.Action == MoveDisks {
		finish.Build = &c.Kept
	}
	return t.finish(finish)
}

// recordKept gives the instance its kept copy, unless the end of its create has dropped it.
func (t *transition) recordKept(c *Resolve) {
	now, ok := t.Instances.Get(string(c.Kept.Address))
	if !ok {
		return
	}
	in, kept := *now, t.withFirstPaths(&Operation{Instance: now.Address}, &c.Kept)
	if c.Stamped {
		in = *kept
		in.deriveAssignedSizes()
	}
	if kept.Host != now.Host {
		t.Placements = t.Placements.Without(in.UUID)
		in.SetAssignments(kept.Assignments())
	}
	if !c.Finishes { // Otherwise the end of the operation has recorded them.
		in.Pool, in.Disks = kept.Pool, kept.Disks
	}
	in.Host, in.Generation, in.StaleDrive, in.Abandoned = kept.Host, kept.Generation, kept.StaleDrive, kept.Abandoned
	in.Phase, in.Why = Frozen, Unresolved
	if in.CreatedAt.IsZero() {
		in.CreatedAt = t.Time
	}
	t.restoreKeptSource(&in)
	t.replaceFound(&in)
	for _, other := range c.Discarded {
		for _, d := range other.Disks {
			t.spoilReplica(&in, other.Host, d.Path)
		}
	}
	t.releaseVolumes(in.Address)
	t.recordAttachedVolumes(&in)
	for _, d := range in.Disks {
		t.takeOutOfTrash(in.Hosted(d))
	}
}

// takeOutOfTrash removes one file from the entries that have it, and leaves their other files there.
func (t *transition) takeOutOfTrash(file HostedDisk) {
	for id, old := range t.Trash.All() {
		at := slices.IndexFunc(old.Disks, func(d Disk) bool {
			// Its pool may have become shared since it was given up.
			return d.Path == file.Disk.Path &&
				(old.Host == file.Host || HostedDisk{old.Host, old.PoolOf(d), d}.Key() == file.Key())
		})
		if at >= 0 && len(old.Disks) == 1 {
			t.Trash = t.Trash.Without(id)
		} else if at >= 0 {
			rest := *old
			rest.Disks = slices.Concat(old.Disks[:at], old.Disks[at+1:])
			t.Trash = t.Trash.With(id, &rest)
		}
	}
}

// renewLitter gives up anew the files that an earlier Resolve has moved to the trash. The guest may have written to
// them since, during a merge or an interruption.
func (t *transition) renewLitter(c *Resolve) {
	for _, old := range t.Trash.Prefix(c.Kept.UUID + "-" + resolvePrefix) {
		has := func(f HostedDisk) bool { return old.containsAny(f.Host, f.Pool, []Disk{f.Disk}) }
		if slices.ContainsFunc(c.Litter, has) {
			trash := *old
			trash.At, trash.Identities = t.Time, nil
			t.extendRetention(&trash, old.Expires.Sub(old.At))
		}
	}
}

// trashDiscarded moves the files that were not kept to the trash, except those that the record uses or holds.
func (t *transition) trashDiscarded(c *Resolve, owner *Instance) {
	holder, spared, entries := t.Holders(), map[string]bool{}, 0
	for _, trash := range t.Trash.All() {
		for _, d := range trash.Disks {
			if trash.IsHeld() {
				spared[HostedDisk{trash.Host, trash.PoolOf(d), d}.Key()] = true
			}
		}
	}
	isUsed := func(f HostedDisk) bool {
		return f.Disk.Borrowed || spared[f.Key()] ||
			holder(&Trash{Host: f.Host, Pool: f.Pool, Disks: []Disk{f.Disk}}) != ""
	}
	newName := func() *Operation {
		entries++
		return &Operation{ID: fmt.Sprintf("%s%d.%d", resolvePrefix, t.Index, entries), Kind: Rebuilt}
	}
	for _, other := range c.Discarded {
		name := newName()
		disks := slices.DeleteFunc(slices.Clone(other.Disks), func(d Disk) bool { return isUsed(other.Hosted(d)) })
		for _, d := range disks {
			t.takeOutOfTrash(other.Hosted(d))
		}
		t.trashRestoredOver(name, &other, disks)
		t.makeRootRestorable(name, &other)
	}
	for _, f := range slices.Concat(c.Litter, c.SpoiledTrash) {
		if !isUsed(f) && !t.HasInTrash(f.Host, f.Pool, f.Disk.Path) {
			there := *owner
			there.Host, there.Pool, there.TrashRetention = f.Host, f.Pool, t.retentionOf(owner, f.Disk)
			f.Disk.Pool, f.Disk.Volume = Pool{}, Attached{}
			t.trashDisks(newName(), &there, []Disk{f.Disk})
		}
	}
}
