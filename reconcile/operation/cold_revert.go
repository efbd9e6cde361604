package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// The revert of a cold migration is a cold migration back, or an evacuation if the guest's host is fenced. The kept
// disks stand in for the copies. They belong to no attempt, so no undo deletes them. Volumes travel as always.

// isReverted reports whether the operation replaces a disk with the one that the destination has kept.
func (j *Journal) isReverted(d state.Disk) bool { return j.op.Reverts && j.inst.IsKeptByMigration(d) }

// withKeptDisks returns a copy of the instance's disks, in which a revert has the kept ones.
func (j *Journal) withKeptDisks() []state.Disk {
	disks := slices.Clone(j.inst.Disks)
	for _, kept := range j.keptDisks() {
		if i := slices.IndexFunc(disks, func(d state.Disk) bool { return d.Role == kept.Role }); i >= 0 {
			disks[i] = kept
		}
	}
	return disks
}

func (j *Journal) keptDisks() []state.Disk {
	if source := j.inst.KeptSource(); source != nil && j.op.Reverts {
		return source.Disks
	}
	return nil
}

// checkKeptDisks fails if a revert has nothing to return to. The guest has not been touched by then.
func (r *Runner) checkKeptDisks(ctx context.Context) error {
	exist, err := r.disksExist(ctx, r.op.To, r.keptDisks())
	if err == nil && !exist {
		err = fmt.Errorf("%w: the disks that %s had on %s are gone, so its migration can only be confirmed",
			ErrInvalid, r.inst.Address, r.hostName(r.op.To))
	}
	return err
}
