package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// PoolReservation is room that a running operation takes in a pool, for disks that are still recorded elsewhere.
type PoolReservation struct {
	Pool Pool  `json:"pool"`
	MiB  int64 `json:"mib"`
}

// MiB returns the disk's virtual size, rounded up.
func (d *Disk) MiB() int64 { return (d.Bytes + 1<<20 - 1) >> 20 }

// MayStandOnImage reports whether a disk has a role that begins as an overlay of an image.
func (d *Disk) MayStandOnImage() bool { return d.Role == "root" || d.Role == DiskRescue }

// Travels reports whether a disk is a file of its host alone, which a migration has to copy.
func (in *Instance) Travels(d Disk) bool {
	return d.Path != "" && !in.PoolOf(d).Shared && !d.IsBorrowedDevice()
}

// IsLooseDrive reports whether a disk is a config drive that lies on the instance's host because its pool holds no
// files. It travels, but any host can write it anew.
func (in *Instance) IsLooseDrive(d Disk) bool {
	return d.Role == "config" && !in.Pool.Traits().Files && in.Travels(d)
}

// PoolFor returns the pool for a disk of an instance whose pool is p.
func (p Pool) PoolFor(d Disk) Pool {
	if d.Role == "config" {
		return p.FilePool()
	}
	return p
}

// FormatAfterMove returns the format of a disk's copy in another pool. Only a file that stays a file keeps its own.
func FormatAfterMove(d Disk, from, to Pool) string {
	if from.Traits().Files && to.Traits().Files {
		return d.Format
	}
	return to.Traits().Format
}

// NeedsCopy reports whether a migration has to copy a disk that the guest writes to.
func (in *Instance) NeedsCopy() bool {
	return in.Found == nil && !in.Pool.Shared ||
		slices.ContainsFunc(in.Disks, func(d Disk) bool { return in.Travels(d) && !d.Borrowed && !in.IsLooseDrive(d) })
}

// HasLocalData reports whether the instance's host has the only copy of one of its own disks.
func (in *Instance) HasLocalData() bool {
	return in.Found == nil && !in.Pool.Shared ||
		slices.ContainsFunc(in.Disks, func(d Disk) bool {
			return in.Travels(d) && !d.Borrowed && !d.IsVolume() && !in.IsLooseDrive(d)
		})
}

// DisksOutside returns the positions of the instance's own disks that a move to a pool has to copy.
func (in *Instance) DisksOutside(pool Pool) (at []int) {
	for i, d := range in.Disks {
		if !d.IsVolume() && !d.Borrowed &&
			spec.CanonicalPath(in.PoolOf(d).Dir()) != spec.CanonicalPath(pool.PoolFor(d).Dir()) {
			at = append(at, i)
		}
	}
	return at
}

// MiBOutside returns the room that the disks of DisksOutside take in the pool.
func (in *Instance) MiBOutside(pool Pool) (mib int64) {
	if in.Found == nil {
		return in.Size.TotalDiskMiB()
	}
	for _, i := range in.DisksOutside(pool) {
		mib += in.Disks[i].MiB()
	}
	return mib
}

// prepareDiskMove validates a MoveDisks.
func (t *transition) prepareDiskMove(op *Operation) *Refusal {
	if refused := t.requireLevel(levelAdoption); refused != nil {
		return refused
	}
	if op.Instance == "" && (op.Volume == nil || op.From == "" || op.To == "") {
		return refuse(Invalid, "operation %s: a move needs an instance, or a volume and two hosts", op.ID)
	}
	return nil
}

// reservationsOf returns the room that op takes at reservationHost while it runs. It is computed when op starts,
// because earlier operations attach, detach and grow disks.
func (t *transition) reservationsOf(op *Operation) (all []PoolReservation) {
	if op.Action == PlaceReplica {
		return t.roomToPlace(op)
	}
	leavesVolumes := op.Kind.FromDead() && op.Kind != RestoreElsewhere || op.OntoReplica
	if op.Action != MoveDisks && (op.Action != Migrate || leavesVolumes || t.Level < levelAdoption) {
		return nil
	}
	if op.Volume != nil {
		return []PoolReservation{{op.Pool, op.Volume.MiB()}}
	}
	in, _ := t.Instances.Get(string(op.Instance))
	if op.Action == MoveDisks {
		return []PoolReservation{{op.Pool, in.MiBOutside(op.Pool)}}
	}
	for _, d := range op.Recovery.Relocate(in).AttachedVolumes() {
		if !in.Travels(d) && !op.Recovery.Relocates(d) {
			continue
		}
		if i := slices.IndexFunc(all, func(c PoolReservation) bool { return c.Pool == d.Volume.Pool }); i >= 0 {
			all[i].MiB += d.MiB()
		} else {
			all = append(all, PoolReservation{d.Volume.Pool, d.MiB()})
		}
	}
	return all
}

func (o *Operation) reservationHost() spec.Address { return cmp.Or(o.To, o.From) }

// checkReservations checks that the reservations of op fit the host to. A migration's own disks may need room in the
// same pool.
func (t *transition) checkReservations(op *Operation, to spec.Address) *Refusal {
	for _, c := range t.reservationsOf(op) {
		if op.Action == Migrate && c.Pool.Dir() == op.Pool.Dir() {
			c.MiB += op.Size.TotalDiskMiB()
		}
		if refused := t.checkPoolSpace(to, c.Pool, c.MiB, t.roomFor(op)); refused != nil {
			return refused
		}
	}
	return nil
}

// diskMoveHost returns the host on which a MoveDisks creates its files.
func (t *transition) diskMoveHost(op *Operation) spec.Address {
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		return in.Host
	}
	return op.To
}

// beginDiskMove refreshes the host and the volume's file, which earlier operations may have changed since the plan.
func (t *transition) beginDiskMove(op *Operation) {
	if op.Instance != "" {
		op.From = t.diskMoveHost(op)
	}
	if op.Volume != nil {
		op.Volume, _ = t.Volumes.Get(string(op.Volume.Address))
	}
}

// recordDiskMove records the disks that a MoveDisks has ended with. The files that they replace go to the trash, and
// so do left, the copies that it gave up. A volume without an instance is reported as the only disk of moved.
func (t *transition) recordDiskMove(op *Operation, moved *Instance, left []Disk) {
	if moved == nil {
		return
	}
	isUnused := func(d Disk) bool {
		return d.Role != "config" && !slices.ContainsFunc(moved.Disks, func(now Disk) bool { return now.Path == d.Path })
	}
	if old, ok := t.Instances.Get(string(op.Instance)); ok {
		in, was := *old, *old
		in.Pool, in.Disks, was.Disks = moved.Pool, moved.Disks, slices.Concat(old.Disks, left)
		t.setInstance(&in)
		if op.Volume == nil {
			t.trashByPool(op, &was, old.TrashRetention, isUnused)
		}
	}
	if op.Volume == nil {
		return
	}
	v, ok := t.Volumes.Get(string(op.Volume.Address))
	i := slices.IndexFunc(moved.Disks, func(d Disk) bool { return d.Volume.UUID == op.Volume.UUID })
	if !ok || i < 0 {
		return
	}
	// The entry lacks the volume's UUID, by which Holders would take its file for one that is in use.
	old := &Instance{Address: v.Address, Host: cmp.Or(op.From, v.Host), Disks: append([]Disk{v.DiskFor(nil)}, left...)}
	t.trashByPool(op, old, v.TrashRetention, isUnused)
	if moved.Disks[i].Path == v.Path {
		return
	}
	t.editVolume(v.Address, func(v *Volume) {
		v.Host, v.Pool, v.Path = op.reservationHost(), moved.Disks[i].Volume.Pool, moved.Disks[i].Path
		v.Format = moved.Disks[i].Format
	})
}

// TrashesAtSource reports whether a migration moves the source's file of a disk to the trash instead of deleting it.
// Only a config drive that travels keeps an undo's late deletion away from the destination's files.
func (st State) TrashesAtSource(op *Operation, in *Instance, d Disk) bool {
	if st.Level < levelAdoption {
		return op.Keep > 0 && !d.IsVolume()
	}
	if (op.KeepsSource || op.Reverts) && in.IsKeptByMigration(d) || op.Reverts && op.Kind == Evacuate && in.Travels(d) {
		return true // A kept source goes there once it is confirmed.
	}
	if op.MovesOntoReplica() && in.IsReplicated(d) {
		return true // The end of the migration keeps it if it has become the replica.
	}
	if in.IsLooseDrive(d) && !op.Kind.LeavesDisks() {
		return op.Kind == Evacuate || st.HostMode(op.From) == spec.ModeFenced
	}
	isStranded := st.Level >= levelTeams && st.HostMode(op.From) == spec.ModeFenced // Nothing can be deleted there now.
	return !op.Kind.FromDead() && in.Travels(d) && !d.Borrowed && (isStranded || op.Keep > 0 || d.Found || d.IsVolume() ||
		!slices.ContainsFunc(in.Disks, func(c Disk) bool { return c.Role == "config" && in.Travels(c) }))
}

// trashMigrationSource moves the files that a migration has left at its source to the trash.
func (t *transition) trashMigrationSource(op *Operation, in *Instance) {
	if t.Level < levelAdoption {
		if op.Keep > 0 {
			kept := *in
			kept.TrashRetention = op.Keep
			t.trashDisks(op, &kept, in.OwnDisks())
		}
		return
	}
	retention := op.Keep
	for _, d := range in.Disks {
		switch {
		case !t.TrashesAtSource(op, in, d):
		case d.IsVolume():
			retention = max(retention, t.volumeRetention(d))
		case in.Found != nil || op.Keep == 0:
			retention = max(retention, in.TrashRetention)
		}
	}
	var kept []Disk
	if now, ok := t.Instances.Get(string(op.Instance)); ok && now.KeptSource() != nil {
		kept = now.Kept.Source.Disks
	}
	t.trashByPool(op, in, retention, func(d Disk) bool {
		return t.TrashesAtSource(op, in, d) && !hasFile(kept, d.Path) && !t.isInCopy(in, in.Host, d.Path)
	})
}

// trashByPool moves the chosen disks to the trash while their owner continues to exist, with an entry for each pool.
func (t *transition) trashByPool(op *Operation, in *Instance, retention time.Duration, chosen func(Disk) bool) {
	var entries []*Trash
	for _, d := range in.Disks {
		if !chosen(d) {
			continue
		}
		pool := in.PoolOf(d)
		if d.Volume == (Attached{}) && t.Level >= levelTeams { // A volume's abandoned copy is attached to nothing.
			pool = in.PoolOf(Disk{Pool: d.Pool})
		}
		i := slices.IndexFunc(entries, func(e *Trash) bool { return e.Pool == pool })
		if i < 0 {
			id := cmp.Or(in.UUID, d.Volume.UUID) + "-" + op.ID
			if i = len(entries); i > 0 {
				id = fmt.Sprintf("%s.%d", id, i)
			}
			entries = append(entries, &Trash{
				ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: pool,
				Operation: op.ID, At: t.Time, Expires: t.Time.Add(retention),
			})
		}
		d.Pool, d.Volume = Pool{}, Attached{}
		entries[i].Disks = append(entries[i].Disks, d)
	}
	for _, e := range entries {
		if op.Reverts { // see AwaitsHost
			e.Parts = len(entries)
		}
		t.Trash = t.Trash.With(e.ID, e)
	}
}

// HasInTrash reports whether a file of a host is in the trash.
func (st State) HasInTrash(host spec.Address, pool Pool, file string) bool {
	for _, trash := range st.Trash.All() {
		if trash.containsAny(host, pool, []Disk{{Path: file}}) {
			return true
		}
	}
	return false
}

// FormerDisk returns the first of disks that the instance has given up to the trash, or "". A definition that reaches
// its host late can bring such a file back, whose data is out of date.
func (st State) FormerDisk(in *Instance, disks []Disk) string {
	for _, d := range disks {
		isSame := func(other Disk) bool { return other.Path == d.Path }
		if slices.ContainsFunc(in.Disks, isSame) {
			continue
		}
		for _, trash := range st.Trash.All() {
			if trash.UUID == in.UUID && (trash.Host == in.Host || trash.Pool.Shared) &&
				slices.ContainsFunc(trash.Files(), isSame) {
				return d.Path
			}
		}
	}
	return ""
}
