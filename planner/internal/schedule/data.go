package schedule

import (
	"math/bits"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
)

// askForMove makes a request ask only for the room that a move of the instance's disks takes.
func (pk *Picker) askForMove(q *placement.Request, in *state.Instance) {
	q.Existing, q.InPlace, q.Data = true, in.Pool.Shared, pk.Data(in)
	q.Volumes = slices.DeleteFunc(q.Volumes, isShared)
}

func isShared(v placement.Volume) bool { return v.Pool.Shared }

// Data returns what a migration of an instance copies into thin pools. It is nil where promises cover that: if no host
// overcommits its disks, and the instance's size counts all of its own, which an adopted guest's doesn't.
func (pk *Picker) Data(in *state.Instance) (data *placement.Data) {
	h := pk.given.Observed.Hosts[in.Host]
	if h == nil || !pk.future.OvercommitsDisks() && in.Found == nil {
		return nil
	}
	for _, d := range in.Disks {
		if pool := in.PoolOf(d); d.Role != "config" && in.Travels(d) && pool.Traits().Thin {
			written := pk.given.HeldMiB(in.Hosted(d))
			data = data.Plus(pool, min(roundUp(written), max(written, d.MiB())))
		}
	}
	return data
}

// roundUp adds up to an eighth to a size, so that similar guests share the answers of placement.Index.
func roundUp(mib int64) int64 {
	step := int64(1) << max(0, bits.Len64(uint64(mib))-4)
	return (mib + step - 1) / step * step
}

// askForNewPools has a move ask for room in the pools into which a recovery, which may be nil, puts disks.
func askForNewPools(q *placement.Request, in *state.Instance, r *state.Recovery) {
	if !r.LeavesPool() {
		return
	}
	if r.Pool != (state.Pool{}) {
		q.Pool, q.InPlace = r.Pool, false
	}
	for _, d := range in.AttachedVolumes() {
		if a := d.Volume.Address; r.Relocates(d) {
			q.Volumes = append(slices.DeleteFunc(q.Volumes, func(v placement.Volume) bool { return v.Address == a }),
				placement.Volume{Address: a, Pool: r.Pools[d.Path], MiB: d.MiB()})
		}
	}
}
