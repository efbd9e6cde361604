package operation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// placeReplicaSteps copy nothing. The rounds that follow make the copy, so that the guest is free meanwhile.
func placeReplicaSteps() []Step {
	return []Step{{Name: "record", Does: "Record where the replica belongs. Its rounds then fill it. " +
		"If it is given up, merge any layers, and remove its bitmaps from the guest's disks.", Do: dropReplicaMarks}}
}

// dropReplicaMarks merges the layers of a guest whose replica is given up, and removes its marks. A mark that stays
// costs only a little memory.
func dropReplicaMarks(ctx context.Context, r *Runner) error {
	replica := r.env.Record.State().ReplicaOf(r.inst)
	if r.op.To != "" || replica == nil || r.isFenced(r.inst.Host) {
		return nil
	}
	if err := r.leaveIfUnmergeable(ctx, r.guest().MergeLayers(ctx)); err != nil { // No later round would do that.
		return err
	}
	marks := slices.Concat(replica.LiveMarks(), replica.SpentMarks)
	if len(marks) == 0 {
		return nil
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = h.DropMarks(ctx, hypervisor.OfDomain(r.inst.UUID), marks)
	}
	if err != nil && ctx.Err() == nil {
		r.warn("the replica's bitmaps may stay in the guest's disks: " + err.Error())
	}
	return ctx.Err()
}
