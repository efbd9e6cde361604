package backup

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// DisksThatMustFit returns those of the disks for whose full copies a pool needs room before a backup into it begins.
// Nobody knows how much data Ceph and logical volumes hold, or how much has changed. So those copies are tried, unless
// guests live in the pool: it isn't watched while the controller is down.
func DisksThatMustFit(
	st state.State, in *state.Instance, disks []state.Disk, into state.Pool, incremental bool,
) []state.Disk {
	for _, other := range st.Instances.All() {
		for _, d := range other.BackedUpDisks() {
			if (into.Shared || other.Host == in.Host) && other.PoolOf(d.Disk).Dir() == into.Dir() {
				return disks
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(disks), func(d state.Disk) bool {
		return incremental || !in.PoolOf(d).Traits().Files
	})
}
