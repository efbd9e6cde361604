package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// checkExchangeStep is checkDomainStep for an operation that needs no domain if it is a recovery.
func checkExchangeStep() Step {
	step := checkDomainStep()
	hasDomain := step.Is
	step.Is = func(ctx context.Context, r *Runner) (bool, error) {
		if r.op.Recovery == nil {
			return hasDomain(ctx, r)
		}
		if _, err := checkNotForeign(ctx, r); err != nil {
			return false, err
		}
		return checkNotMisplaced(ctx, r)
	}
	return step
}

// lostFilesStep makes the missing files that a recovery doesn't replace. They keep their recorded paths, so nothing
// has to be undone, and storage that was only unmounted covers them again.
func lostFilesStep() Step {
	return Step{Name: "lost", Does: "If files of the guest were lost, create its swap, its config drive, and the " +
		"disks that the plan shows as empty.",
		Is: func(_ context.Context, r *Runner) (bool, error) {
			return r.op.Recovery == nil || r.isCommitted("lost"), nil
		},
		Do: remakeLostFiles}
}

func remakeLostFiles(ctx context.Context, r *Runner) error {
	power, err := r.power(ctx, r.inst.Host)
	if err != nil || power.Active() { // The files are back, and somebody has started it.
		return err
	}
	for _, d := range r.inst.Disks {
		if d.Borrowed || d.Path == "" {
			continue
		}
		if err := r.remakeIfLost(ctx, d); err != nil {
			return err
		}
	}
	if r.checkKeyUsable() == nil || r.mayHaveBlankDrive() {
		if err := rewriteConfigDrive(ctx, r); err != nil {
			return err
		}
	}
	if r.op.Action == state.RebuildOrRestore && r.shouldStart() && !r.isCommitted("was-on") {
		if err := r.commitStep(ctx, "was-on"); err != nil {
			return err
		}
	}
	return r.commitStep(ctx, "lost")
}

// mayHaveBlankDrive reports whether this operation or an unfinished one has made the config drive anew.
func (r *Runner) mayHaveBlankDrive() bool {
	for _, drive := range r.journal().Disks(hypervisor.DiskConfig) {
		for _, op := range r.env.Record.State().Operations.All() {
			if op.Phase != state.Done && (journal.Journal{Op: op}).IsCommitted(stepBlankingPrefix+drive.Path) {
				return true
			}
		}
	}
	return false
}

// stepBlankingPrefix is committed with the path of a lost disk. From then on, a volume there may not be filled yet.
const stepBlankingPrefix = "blanking "

func (r *Runner) remakeIfLost(ctx context.Context, d state.Disk) error {
	begun := stepBlankingPrefix + d.Path
	if !r.isCommitted(begun) {
		if exists, err := r.fileExists(ctx, r.refOf(r.inst.Host, d)); err != nil || exists {
			return err
		}
		role := hypervisor.DiskRole(d.Role)
		if role != hypervisor.DiskConfig && role != hypervisor.DiskSwap &&
			!slices.Contains(r.op.Recovery.Blank, d.Path) {
			return fmt.Errorf("%w: %s is missing too, which the plan didn't know: run the command again",
				ErrInvalid, d.Path)
		}
		if err := r.commitStep(ctx, begun); err != nil {
			return err
		}
	}
	if r.inst.PoolOf(d).Traits().Thin {
		at := r.refOf(r.inst.Host, d)
		if exists, err := r.fileExists(ctx, at); err != nil || exists {
			return err
		}
		return r.createDisk(ctx, at, d.Format, d.Bytes, Image{})
	}
	return r.ensureVolume(ctx, d, Image{})
}
