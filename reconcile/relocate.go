package reconcile

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
)

// relocate records where an instance was found, with the disks that it has there, after what is to be committed before.
// Who found it had its record of a while ago: a revision may have given it another address since, and does so at any
// moment.
func (c *Controller) relocate(ctx context.Context, found state.Instance, before ...state.Command) error {
	for {
		restore := c.relocation(found)
		err := c.commitAll(ctx, append(before, state.Command{Restore: restore}))
		if refused := refusalOf(err); refused == nil || refused.Code != state.Unknown ||
			c.relocation(found).Instances[0].Address == restore.Instances[0].Address {
			return err
		}
		before = nil // only the last command was refused
	}
}

// relocation is what the record has of an instance now, put where it was found.
func (c *Controller) relocation(found state.Instance) *state.Restore {
	st := c.rec.State()
	in := found
	for _, now := range st.Instances.All() {
		if now.UUID == found.UUID {
			in = *now
			in.Host, in.Generation, in.Disks, in.Phase, in.Why = found.Host, max(now.Generation, found.Generation),
				found.Disks, found.Phase, found.Why
			break
		}
	}
	return &state.Restore{Instances: []state.Instance{in}, By: "recovery", Known: st.Level >= state.LevelLifecycle}
}
