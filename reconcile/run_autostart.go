package reconcile

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// settleAutostart gives a guest the autostart that its block asks for, after an operation that may have defined, moved,
// started or stopped it. This is no step, because until an operation has ended in the record, its guest may still be
// placed on another host without a word from anybody. If it is missed, the next plan finds the difference.
func (c *Controller) settleAutostart(ctx context.Context, op *state.Operation, o operation.Outcome) {
	in := c.instanceOf(op)
	if in == nil || !in.AskedAutostart || op.Action == state.SnapshotOrBackup || op.Action == state.TendBackups ||
		errors.Is(o.Err, hypervisor.ErrUnreachable) && op.Action != state.Migrate {
		return
	}
	if err := c.switchAutostart(ctx, in); err != nil && ctx.Err() == nil {
		c.feed.Send(planner.Progress{At: time.Now(), Operation: *op, Step: state.StepWarning,
			Message: fmt.Sprintf("its autostart is left to a server or the next apply: %v", err)})
	}
}

func (c *Controller) switchAutostart(ctx context.Context, in *state.Instance) error {
	// isIdle reports whether no other operation has begun. That one may rely on the autostart being off.
	isIdle := func(st state.State) bool {
		now, ok := st.Instances.Get(string(in.Address))
		return ok && now.UUID == in.UUID && now.Generation == in.Generation && now.Phase == state.Active &&
			(st.Busy(in.Address) == nil || st.Busy(in.Address).Action == state.SnapshotOrBackup)
	}
	st := c.rec.State()
	if !isIdle(st) || st.HostMode(in.Host) == spec.ModeFenced {
		return nil
	}
	h, err := c.fleet.OpenClaimed(ctx, st, in.Host)
	if err != nil {
		return err
	}
	d, err := h.GetDomain(ctx, in.UUID)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	var partial error
	if !d.Autostart {
		partial = disk.CheckImagesWhole(ctx, h, in)
	}
	if st = c.rec.State(); !isIdle(st) || d.Stamp == nil || d.Stamp.Cluster != st.ClusterID ||
		d.Stamp.Generation > in.Generation || d.Migrating {
		return c.checkLeader()
	}
	on := st.WantsAutostart(in)
	if on && partial != nil {
		return partial
	}
	if d.Autostart != on {
		if err = c.checkLeader(); err == nil {
			err = h.SetAutostart(ctx, in.UUID, on)
		}
		if on && !isIdle(c.rec.State()) {
			return h.SetAutostart(ctx, in.UUID, false)
		}
	}
	if err != nil || st.AsksAutostart(in.Address) {
		return err
	}
	return commit.One(ctx, c.rec, state.Command{Refresh: &state.Refresh{
		Instance: in.Address, UUID: in.UUID, Generation: in.Generation, Autostart: new(false),
	}})
}
