package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// secondHostStep is sameStorageStep for disks that come to a host from no other that answers. A snapshot or a mirror
// of a share has the share's marker, but doesn't show a new file.
func secondHostStep() Step {
	return Step{
		Name: "second-host", Does: "For disks that a shared directory has already, verify that a second host sees a " +
			"new file there, if one answers.",
		Do: checkSecondHost, Undo: deleteSharedProbes,
	}
}

// maxWitnesses is how many other hosts are asked for a guest's files.
const maxWitnesses = 3

func checkSecondHost(ctx context.Context, r *Runner) error {
	if err := deleteSharedProbes(ctx, r); err != nil {
		return err
	}
	if r.op.Phase == state.Revoking || r.isCommitted("define") || r.isCommitted(state.StepMoved) {
		return nil
	}
	host, pools, asked := r.journal().ProbeHost(), r.journal().SharedPools(), map[hypervisor.Pool]bool{}
	for _, file := range slices.Sorted(maps.Keys(pools)) {
		pool := pools[file]
		if asked[pool] || !disk.AreFiles(pool) || !r.mayHaveBeenElsewhere(file) {
			continue
		}
		asked[pool] = true
		witness, isAlike, err := r.findWitness(ctx, host, pool, file)
		if err != nil {
			return err
		} else if witness == "" {
			continue
		}
		switch same, err := r.probeSharedPool(ctx, pool, witness, isAlike); {
		case errors.Is(err, ErrLost), ctx.Err() != nil:
			return err
		case err != nil: // A full pool, or a witness that has just failed, must not keep a guest down.
			r.log.Warn("no second host has confirmed the share", "pool", pool.Path, "error", err)
		case !same:
			return fmt.Errorf("%s doesn't see a new file of %s in %s, so one of them has a snapshot or a mirror of the "+
				"share there: mount the original on both", r.hostName(witness), r.hostName(host), pool.Path)
		}
	}
	return deleteSharedProbes(ctx, r)
}

// mayHaveBeenElsewhere reports whether a file is older than the plan, and is new to its guest or to the guest's host.
func (r *Runner) mayHaveBeenElsewhere(file string) bool {
	if r.op.Action == state.Attach && file != r.op.Volume.Path {
		return false
	}
	isVolume := slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool { return d.Path == file && d.IsVolume() })
	if r.op.Action == state.Create && r.op.Kind != state.Undelete && !isVolume {
		return false
	}
	return !slices.ContainsFunc(r.op.After, func(id string) bool {
		op, ok := r.env.Record.State().Operations.Get(id)
		return ok && op.Action == state.CreateVolume && op.Kind != state.Undelete && op.Volume.Path == file
	})
}

// findWitness returns another host that has a file in a state no older than host has it, or "". Of several it takes
// the one with the newest, so that a host with a mirror neither vouches for another nor holds up one with the original.
func (r *Runner) findWitness(
	ctx context.Context, host spec.Address, pool hypervisor.Pool, file string,
) (witness spec.Address, isAlike bool, _ error) {
	own, err := r.access().StatFiles(ctx, host, file)
	if _, exists := own[file]; !exists { // Later steps say what is missing.
		if isUnanswered(err) {
			return "", false, err
		}
		return "", false, nil
	}
	newest := own[file].Modified - 1
	for _, other := range r.listWitnesses(host, pool) {
		asking, cancel := context.WithTimeout(ctx, r.times.Resend)
		theirs, _ := r.access().StatFiles(asking, other, file)
		if cancel(); theirs[file].Modified > max(newest, 0) {
			witness, newest = other, theirs[file].Modified
		}
	}
	return witness, newest == own[file].Modified, nil
}

// listWitnesses returns some other hosts that were last seen to have a pool. Those with guests in it come first.
func (r *Runner) listWitnesses(host spec.Address, pool hypervisor.Pool) []spec.Address {
	seen := r.env.Writers.LastObservation()
	if seen == nil {
		return nil
	}
	var users, others []spec.Address
	isIt := func(p state.PoolInventory) bool { return p.Path == pool.Path }
	for _, a := range slices.Sorted(maps.Keys(seen.Hosts)) {
		switch h := seen.Hosts[a]; {
		case a == host, !h.Reachable, !h.Claimed, r.isFenced(a), h.PoolProblem(pool.Path) != nil,
			!slices.ContainsFunc(h.Inventory.Pools, isIt):
		case h.UsesPool(pool.Path):
			users = append(users, a)
		default:
			others = append(others, a)
		}
		if len(users) == maxWitnesses {
			break
		}
	}
	users = append(users, others...)
	return users[:min(len(users), maxWitnesses)]
}
