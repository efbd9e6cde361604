package operation

import (
	"context"
	"fmt"
)

// The revert of a cold migration is a cold migration back, or an evacuation if the guest's host is fenced. The kept
// disks stand in for the copies. They belong to no attempt, so no undo deletes them. Volumes travel as always.

// checkKeptDisks fails if a revert has nothing to return to. The guest has not been touched by then.
func (r *Runner) checkKeptDisks(ctx context.Context) error {
	exist, err := r.disksExist(ctx, r.op.To, r.journal().KeptDisks())
	if err == nil && !exist {
		err = fmt.Errorf("%w: the disks that %s had on %s are gone, so its migration can only be confirmed",
			ErrInvalid, r.inst.Address, r.hostName(r.op.To))
	}
	return err
}
