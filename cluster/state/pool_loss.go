package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// LeavesPool reports whether a recovery, which may be nil, gives up the recorded files of the disks in Pools.
func (r *Recovery) LeavesPool() bool { return r != nil && len(r.Pools) > 0 }

// Relocates reports whether a recorded disk is one of those.
func (r *Recovery) Relocates(d Disk) bool { return r != nil && r.Pools[d.Path] != (Pool{}) }

// LeavingDisks returns the relocated disks that take room in another pool. A lost logical volume may stay in its own.
func (r *Recovery) LeavingDisks(in *Instance) (all []Disk) {
	for _, d := range in.Disks {
		if r.Relocates(d) && d.Role != "config" && r.Pools[d.Path].Dir() != in.PoolOf(d).Dir() {
			all = append(all, d)
		}
	}
	return all
}

// Relocate returns a copy of a recorded instance with the pools and formats that it has after the recovery. The paths
// are still the old ones. A recovery ends a rescue.
func (r *Recovery) Relocate(in *Instance) *Instance {
	if r != nil {
		in = in.OnItsOwn()
	}
	next := new(*in)
	if !r.LeavesPool() {
		return next
	}
	next.Pool, next.Disks = cmp.Or(r.Pool, in.Pool), slices.Clone(in.Disks)
	for i, old := range in.Disks {
		d, pool := &next.Disks[i], in.PoolOf(old)
		if r.Relocates(old) {
			if pool = r.Pools[old.Path].PoolFor(old); old.Role != "config" {
				d.Format = pool.Traits().Format
			}
		}
		d.Pool = (Pool{})
		if d.IsVolume() {
			d.Volume.Pool = pool
		} else if pool.Dir() != next.Pool.Dir() {
			d.Pool = pool
			d.Pool.Path = pool.Dir()
		}
	}
	return next
}

// trashLostDisks moves the disks that a recovery has replaced to the trash. Those with data in a lost pool don't
// expire, because it may come back with newer data than the backup's.
func (t *transition) trashLostDisks(op *Operation, in, built *Instance) {
	var data []Disk
	for _, d := range in.BackedUpDisks() {
		if !hasFile(built.Disks, d.Path) {
			data = append(data, d.Disk)
		}
	}
	t.trashRestoredOver(op, in, data)
	for _, d := range in.Disks {
		if d.Role == DiskRescue || op.Recovery.Relocates(d) && !hasFile(data, d.Path) {
			id := in.UUID + "-" + op.ID + "." + d.Role
			t.Trash = t.Trash.With(id, &Trash{
				ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.PoolOf(d), Disks: []Disk{d},
				Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
			})
		}
	}
}

// HasLeftPool reports whether a pool has no block any more, and holds no instance or volume.
func (st State) HasLeftPool(pool Pool) bool {
	is := func(dir string) bool { return spec.CanonicalPath(dir) == spec.CanonicalPath(pool.Dir()) }
	return st.Desired != nil && !is(DefaultPool) &&
		!slices.ContainsFunc(st.Desired.Spec.Pools, func(p spec.Pool) bool { return is(p.Path) }) &&
		!slices.ContainsFunc(st.PoolsInUse(), func(p Pool) bool { return is(p.Dir()) })
}
