package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

func switchToCopies(ctx context.Context, r *Runner) error {
	for _, i := range r.journal().MovingDisks() {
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
	c := r.journal().LatestCopy(i)
	told, switched := r.isCommitted(journal.StepSwitching+c.Token), r.isCommitted(journal.StepSwitched+c.Token)
	if r.op.Instance != "" {
		if s := r.observePoolMove(ctx, sideOf(r.inst.Host, d, nil), i); s.err() != nil || s.isUndecided() {
			return false, r.freezeError(s)
		}
	}
	switch {
	case slices.Contains(d.Disks, c.Path), r.op.Instance == "" && told:
		if err := r.commitOnce(ctx, journal.StepSwitched+c.Token); err != nil {
			return false, err
		}
		return true, r.repoint(ctx, i)
	case !d.Power.Active():
		return false, r.switchStopped(ctx, d)
	case told && c.Mirrored && !switched && !r.begun[mirrorEnded+c.Token]:
		// Unlike MirrorDisk, a pivot can't begin to overwrite a file that the guest has written to meanwhile.
		if err = r.pivot(ctx, i, c); errors.Is(err, hypervisor.ErrNotFound) {
			r.begun[mirrorEnded+c.Token], err = true, nil
		}
		return false, err
	}
	if err := r.bringCopyInStep(ctx, i, true); err != nil {
		return false, err
	}
	c = r.journal().LatestCopy(i)
	if err := r.commitSwitching(ctx, c); err != nil {
		return false, err
	}
	return false, r.pivot(ctx, i, c)
}

// mirrorEnded, followed by a token, is in Runner.begun once the host has said that it has no such mirror.
const mirrorEnded = "ended "

func (r *Runner) commitSwitching(ctx context.Context, c journal.PoolCopy) error {
	if err := r.base.CheckLeader(); err != nil {
		return err
	}
	return r.commitOnce(ctx, journal.StepSwitching+c.Token)
}

func (r *Runner) pivot(ctx context.Context, i int, c journal.PoolCopy) error {
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = h.PivotDisk(ctx, r.inst.UUID, r.mirrorOf(i, c))
	}
	if err != nil {
		return err
	}
	return r.commitOnce(ctx, journal.StepSwitched+c.Token)
}

// switchStopped gives a stopped guest the copies of all disks that it still has in the old pool. It uses one
// definition for all, because an earlier one that arrived late would bring old files back.
func (r *Runner) switchStopped(ctx context.Context, d *hypervisor.Domain) error {
	var ready []int
	for _, i := range r.journal().MovingDisks() {
		switch c := r.journal().LatestCopy(i); {
		case r.op.Instance != "" && !slices.Contains(d.Disks, r.inst.Disks[i].Path):
			continue
		case r.op.Instance != "" && r.observePoolMove(ctx, sideOf(r.inst.Host, d, nil), i).isUndecided():
			continue // advanceSwitch freezes when it comes to this disk.
		case r.isCommitted(journal.StepSwitched + c.Token):
		default:
			if err := r.bringCopyInStep(ctx, i, false); err != nil {
				return err
			}
		}
		ready = append(ready, i)
	}
	for _, i := range ready {
		if err := r.commitSwitching(ctx, r.journal().LatestCopy(i)); err != nil {
			return err
		}
	}
	return r.repoint(ctx, ready...)
}

// mayHaveUsed reports whether the guest may have written to a copy. Such a file is never written again or deleted.
func (r *Runner) mayHaveUsed(c journal.PoolCopy) bool {
	return r.isCommitted(journal.StepSwitching+c.Token) || r.isCommitted(journal.StepSwitched+c.Token)
}

func (r *Runner) commitOnce(ctx context.Context, step string) error {
	if r.isCommitted(step) {
		return nil
	}
	return r.commitStep(ctx, step)
}

// repoint makes the persistent definition name the latest copies of these disks, whichever of their files it has.
func (r *Runner) repoint(ctx context.Context, disks ...int) error {
	if r.op.Instance == "" {
		return nil
	}
	var files []hypervisor.DiskRename
	for _, i := range disks {
		c := r.journal().LatestCopy(i)
		files = append(files, renameTo(r.inst.Disks[i].Path, c.Disk))
		for _, earlier := range r.journal().PoolCopies(i) {
			if earlier.Token != c.Token {
				files = append(files, renameTo(earlier.Path, c.Disk))
			}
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
	for _, i := range r.journal().MovingDisks() {
		if c := r.journal().LatestCopy(i); r.isCommitted(journal.StepSwitched + c.Token) {
			in.Disks[i] = c.Disk
		}
	}
	if r.op.Volume != nil {
		return &in
	}
	return settledIn(in, r.op.Pool)
}

// settledIn makes pool the instance's own once all its disks are there. It edits in.Disks in place.
func settledIn(in state.Instance, pool state.Pool) *state.Instance {
	before := in
	if len(before.DisksOutside(pool)) == 0 {
		in.Pool = pool
	}
	for i, d := range in.Disks {
		in.Disks[i].Pool = before.PoolOf(d)
		if d.IsVolume() || before.PoolOf(d) == in.Pool {
			in.Disks[i].Pool = state.Pool{}
		} else if d.Role == string(hypervisor.DiskConfig) { // It may have stayed in the host's own directory.
			in.Disks[i].Pool.Path = before.PoolOf(d).Dir()
			if in.Disks[i].Pool.Path == in.Pool.Dir() {
				in.Disks[i].Pool = state.Pool{}
			}
		}
	}
	return &in
}

// WithPoolCopies returns a stamped instance with the copies that its domain, whose disks are files, uses instead of
// the stamp's disks. A move between pools writes the stamp only after the last switch.
func WithPoolCopies(in *state.Instance, files []string, poolAt func(dir string) state.Pool) *state.Instance {
	for i, d := range in.Disks {
		at := slices.IndexFunc(files, func(file string) bool {
			return disk.PoolPathOf(file) != disk.PoolPathOf(d.Path) && isCopyOf(in, i, disk.NameOf(file))
		})
		if at < 0 || slices.Contains(files, d.Path) {
			continue
		}
		next, pool := *in, poolAt(disk.PoolPathOf(files[at]))
		next.Disks = slices.Clone(in.Disks)
		next.Disks[i].Format = state.FormatAfterMove(d, in.PoolOf(d), pool)
		next.Disks[i].Path = files[at]
		if d.IsVolume() {
			next.Disks[i].Volume.Pool, in = pool, &next
		} else {
			next.Disks[i].Pool = pool
			if first := next.PoolOf(next.OwnDisks()[0]); first.PoolFor(d).Dir() == pool.Dir() && !first.Traits().Files {
				pool = first // A config drive doesn't follow the disks there.
			}
			in = settledIn(next, pool)
		}
	}
	return in
}

// isCopyOf reports whether newName gives a copy of disk i such a name.
func isCopyOf(in *state.Instance, i int, name string) bool {
	d := in.Disks[i]
	if d.Found {
		token, _, _ := strings.Cut(strings.TrimPrefix(name, "np-"), "-")
		kept := disk.FoundName(d.FoundName(), i, token)
		return name == kept || disk.TrimExtension(name) == disk.TrimExtension(disk.WithFormat(kept, d.Format))
	}
	return strings.HasPrefix(name, fmt.Sprintf("np-%s-%s-g", cmp.Or(d.Volume.UUID, in.UUID), d.Role))
}

// isSwitchInDoubt reports whether the host was told to use a copy, and hasn't been seen to.
func (r *Runner) isSwitchInDoubt() bool {
	return r.op.Action == state.MoveDisks && slices.ContainsFunc(r.journal().MovingDisks(), func(i int) bool {
		c := r.journal().LatestCopy(i)
		return r.isCommitted(journal.StepSwitching+c.Token) && !r.isCommitted(journal.StepSwitched+c.Token)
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
	if err := r.retire(ctx, r.journal().FilesWhere(func(f journal.File) bool { return !f.Latest })); err != nil {
		return err
	}
	for _, f := range r.journal().FilesWhere(func(f journal.File) bool { return f.Latest && f.Disk.IsVolume() }) {
		if err := r.moveLabel(ctx, r.refOf(r.inst.Host, r.inst.Disks[f.Of]), f.Ref.Host, f.Disk); err != nil {
			return err
		}
	}
	return deleteOldFiles(ctx, r)
}

// renameTo returns the change that gives a domain the disk to in place of a volume.
func renameTo(from string, to state.Disk) hypervisor.DiskRename {
	rename := hypervisor.DiskRename{From: from, To: to.Path}
	if !hypervisor.TypeOf(from).Traits().Files || !hypervisor.TypeOf(to.Path).Traits().Files {
		rename.Format = to.Format
	}
	return rename
}
