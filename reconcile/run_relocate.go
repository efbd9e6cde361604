package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
)

// relocateInstance commits the commands in before, and then the host and disks with which an instance was found. A
// revision may rename the instance at any moment, so it retries if the address has changed.
func (c *Controller) relocateInstance(ctx context.Context, found state.Instance, before ...state.Command) error {
	for {
		restore := c.relocateCommand(found)
		err := commit.All(ctx, c.rec, append(before, state.Command{Restore: restore}))
		if refused := commit.RefusalOf(err); refused == nil || refused.Code != state.Unknown ||
			c.relocateCommand(found).Instances[0].Address == restore.Instances[0].Address {
			return err
		}
		before = nil // Only the last command was refused.
	}
}

// relocateCommand returns the command that moves the instance, as it is recorded now, to where it was found.
func (c *Controller) relocateCommand(found state.Instance) *state.RecordFound {
	st := c.rec.State()
	in := found
	for _, now := range st.Instances.All() {
		if now.UUID == found.UUID {
			in = *now
			in.Host, in.Generation, in.Disks, in.Phase, in.Why = found.Host, max(now.Generation, found.Generation),
				found.Disks, found.Phase, found.Why
			in.SetAssignments(found.Assignments())
			break
		}
	}
	return &state.RecordFound{Instances: []state.Instance{in}, By: "recovery", Known: true}
}
