package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func switchToCopies(ctx context.Context, r *Runner) error {
	for _, i := range r.movingDisks() {
		for done := false; !done; {
			d, err := r.movedDomain(ctx)
			if err == nil {
				done, err = r.advanceSwitch(ctx, i, d)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// advanceSwitch takes the next step towards making the latest copy disk i, and reports whether it is. The file that a
// running guest uses is the current one. For a stopped guest the committed steps decide.
func (r *Runner) advanceSwitch(ctx context.Context, i int, d *hypervisor.Domain) (done bool, err error) {
	c := r.latestCopy(i)
	told, switched := r.isCommitted(stepSwitchingPrefix+c.token), r.isCommitted(stepSwitchedPrefix+c.token)
	switch {
	case slices.Contains(d.Disks, c.Path), r.op.Instance == "" && told:
		if err := r.commitOnce(ctx, stepSwitchedPrefix+c.token); err != nil {
			return false, err
		}
		return true, r.repoint(ctx, i, c)
	case r.op.Instance != "" && !slices.Contains(d.Disks, r.inst.Disks[i].Path):
		return false, fmt.Errorf("%w: domain %s has neither %s nor its copy %s: give it the one that is current",
			ErrFrozen, d.Name, r.inst.Disks[i].Path, c.Path)
	case !d.Power.Active() && (switched || told && !c.mirrored):
		return false, r.repoint(ctx, i, c)
	case !d.Power.Active() && told:
		return false, fmt.Errorf("%w: %s went off while it changed from %s to %s: if the second was written last, "+
			"put it into domain %s with `virsh edit`; otherwise start that domain by hand",
			ErrFrozen, r.inst.Address, r.inst.Disks[i].Path, c.Path, d.Name)
	}
	if err := r.bringCopyInStep(ctx, i, d.Power.Active()); err != nil {
		return false, err
	}
	c = r.latestCopy(i)
	if err := r.checkLeader(); err != nil {
		return false, err
	}
	if err := r.commitOnce(ctx, stepSwitchingPrefix+c.token); err != nil || !c.mirrored {
		return false, err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = h.PivotDisk(ctx, r.inst.UUID, r.mirrorOf(i, c))
	}
	if err != nil {
		return false, err
	}
	return false, r.commitOnce(ctx, stepSwitchedPrefix+c.token)
}

func (r *Runner) commitOnce(ctx context.Context, step string) error {
	if r.isCommitted(step) {
		return nil
	}
	return r.commitStep(ctx, step)
}

// repoint makes the persistent definition name c, whichever file of disk i it has.
func (r *Runner) repoint(ctx context.Context, i int, c poolCopy) error {
	if r.op.Instance == "" {
		return nil
	}
	files := []hypervisor.DiskRename{{From: r.inst.Disks[i].Path, To: c.Path}}
	for _, earlier := range r.poolCopies(i) {
		if earlier.token != c.token {
			files = append(files, hypervisor.DiskRename{From: earlier.Path, To: c.Path})
		}
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	return h.RepointDisks(ctx, r.inst.UUID, files)
}

// withMovedDisks returns the instance with the copies that have become its disks. That is all of them, unless its host
// has died on the way.
func (r *Runner) withMovedDisks() *state.Instance {
	in := *r.inst
	in.Disks = slices.Clone(in.Disks)
	for _, i := range r.movingDisks() {
		if c := r.latestCopy(i); r.isCommitted(stepSwitchedPrefix + c.token) {
			in.Disks[i] = c.Disk
		}
	}
	if r.op.Volume != nil {
		return &in
	}
	before := in
	if len(before.DisksOutside(r.op.Pool)) == 0 {
		in.Pool = r.op.Pool
	}
	for i, d := range in.Disks {
		if in.Disks[i].Pool = before.PoolOf(d); d.IsVolume() || before.PoolOf(d) == in.Pool {
			in.Disks[i].Pool = state.Pool{}
		}
	}
	return &in
}

// isSwitchInDoubt reports whether the host was told to use a copy, and hasn't been seen to.
func (r *Runner) isSwitchInDoubt() bool {
	return r.op.Action == state.MoveDisks && slices.ContainsFunc(r.movingDisks(), func(i int) bool {
		c := r.latestCopy(i)
		return r.isCommitted(stepSwitchingPrefix+c.token) && !r.isCommitted(stepSwitchedPrefix+c.token)
	})
}

func stampMovedDisks(ctx context.Context, r *Runner) error {
	if r.op.Instance == "" {
		return nil
	}
	stamp, err := r.stamp(r.withMovedDisks())
	if err != nil {
		return err
	}
	return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
		return h.SetStamp(ctx, r.inst.UUID, stamp)
	})
}

func cleanOldPool(ctx context.Context, r *Runner) error {
	for _, i := range r.movingDisks() {
		copies, old := r.poolCopies(i), r.placeOf(r.inst.Host, r.inst.Disks[i])
		now := copies[len(copies)-1]
		err := r.deleteUnusedCopies(ctx, copies[:len(copies)-1])
		switch {
		case err != nil:
		case now.IsVolume():
			err = r.moveLabel(ctx, old, r.copyPlace(now).host, now.Disk)
		case now.Role == string(hypervisor.DiskConfig): // It holds secrets, and nothing to come back to.
			err = r.deleteFile(ctx, old.host, old.pool, old.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
