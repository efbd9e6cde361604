package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
)

// checkVerdict refuses a move or a copy that would lose a part of the guest, or after which it couldn't start. The plan
// has asked the same, but the hosts may have changed since.
func (r *Runner) checkVerdict(ctx context.Context) error {
	if r.op.Instance == "" || r.journal().HasSteps() || state.AbilitiesFor(r.op.Action, r.op.Kind, false) == nil ||
		r.resumed && r.mayHaveLeft(ctx) {
		return nil
	}
	if o := r.inst.PatchObstacle(); o != nil && r.op.Action == state.Migrate && !r.op.Reverts {
		return fmt.Errorf("%w: %s %s", ErrInvalid, r.inst.Address, o)
	}
	g, err := r.inspectGuest(ctx)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound), hypervisor.FailedSubdriver(err) != "":
		return nil // The steps handle this case.
	case err != nil && r.op.Action == state.Migrate && !r.inst.NeedsCopy() &&
		!slices.ContainsFunc(r.inst.Disks, state.Disk.IsBorrowedDevice):
		return nil // Nothing is copied, so nothing can be lost. A host with failing storage must still be emptied.
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err) // No other destination will help.
	}
	if err := r.checkObstacles(ctx, g); err != nil || r.op.Action != state.Migrate {
		return err
	}
	h, err := r.host(ctx, r.op.To)
	if err != nil {
		return err
	}
	to := &portability.Destination{
		Host: h, Knows: portability.KnownFiles(r.env.Record.State, r.op.To, &r.op),
		Block: r.desired.Index.Hosts[r.op.To], Networks: r.desired.Index.Networks,
	}
	obstacles, err := g.ObstaclesAt(ctx, to, r.op.Kind)
	if len(obstacles) > 0 {
		return fmt.Errorf("%s %s", r.hostName(r.op.To), portability.Describe(obstacles))
	}
	return err
}

// mayHaveLeft reports whether an earlier run may have begun a migration, which needn't commit a step for that.
func (r *Runner) mayHaveLeft(ctx context.Context) bool {
	if r.op.Action != state.Migrate {
		return false
	}
	if d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1); err != nil || d != nil || r.op.Kind.FromDead() {
		return err != nil || d != nil
	}
	d, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	return err != nil || d == nil || d.Migrating
}

func (r *Runner) inspectGuest(ctx context.Context) (*portability.Guest, error) {
	if r.op.Kind.FromDead() {
		return portability.Lost(r.inst), nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return nil, err
	}
	return portability.Inspect(ctx, h, r.inst)
}

// checkObstacles fails if the guest lacks an ability that the operation needs.
func (r *Runner) checkObstacles(ctx context.Context, g *portability.Guest) error {
	v, running := g.Verdict(), false
	if r.op.Volume != nil {
		v.Obstacles = v.Volumes[r.inst.Disks[max(0, r.journal().MovingDisks()[0])].Path]
	}
	if r.op.Action == state.MoveDisks && v.Obstacles.To(state.CanMirror) != nil {
		power, err := r.power(ctx, r.inst.Host)
		if err != nil {
			return err
		}
		running = power.Active()
	}
	if o := v.Obstacles.To(state.AbilitiesFor(r.op.Action, r.op.Kind, running)...); o != nil {
		return fmt.Errorf("%w: %s %s", ErrInvalid, r.inst.Address, o)
	}
	if r.op.Action == state.SnapshotOrBackup {
		for _, clause := range g.NotInCopies() {
			r.warn(fmt.Sprintf("the copy of %s holds only the present state of its disks: %s", r.inst.Address, clause))
			if r.op.IsBackup() {
				r.warn("`virsh snapshot-revert` can kill a guest that has backups: first shut it down, and remove the " +
					"disk's bitmaps with `qemu-img bitmap --remove`")
			}
		}
	}
	return nil
}
