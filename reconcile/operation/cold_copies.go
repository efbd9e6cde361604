package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// areDisksCopied reports whether the files of the latest attempt are complete, still exist, and are no older than the
// source's. An undo that a crash interrupted may have begun to delete them.
func areDisksCopied(ctx context.Context, r *Runner) (bool, error) {
	switch {
	case !r.needsDestFiles() || r.isCommitted("moved"):
		return true, nil
	case len(r.journal().Attempts()) == 0:
		return r.isCommitted("copy"), nil
	case !r.isCommitted(journal.StepCopied + r.lastAttempt()), r.isCommitted(state.StepBasesBack + r.lastAttempt()):
		return false, nil
	}
	if exist, err := r.disksExist(ctx, r.op.To, r.journal().DestDisks()); err != nil || !exist {
		return false, err
	}
	s := r.observeMigration(ctx)
	return s.AllowsSwitch(), s.err()
}

func (r *Runner) hasCompleteCopy() bool {
	return len(r.journal().Attempts()) > 0 && r.isCommitted(journal.StepCopied+r.lastAttempt())
}

// copiedRefs returns where a host has those of the disks that are copied and that the guest writes to.
func (r *Runner) copiedRefs(host spec.Address, disks []state.Disk) (all []disk.Ref) {
	for _, d := range disks {
		if r.journal().IsCopied(d) && d.Role != string(hypervisor.DiskConfig) {
			all = append(all, r.refOf(host, d))
		}
	}
	return all
}

func copyDisks(ctx context.Context, r *Runner) error {
	if err := r.stopRevoking(ctx); err != nil { // The source's definition has gone, and the copies are out of date.
		return err
	}
	if len(r.journal().Attempts()) > 0 { // Nobody may start the guest on the files of an earlier attempt while they go.
		if err := r.undefineStoppedDest(ctx); err != nil {
			return err
		}
	}
	if err := r.prepareBacking(ctx); err != nil {
		return err
	}
	err := r.createDestFiles(ctx, func(i int, to state.Disk) error {
		if err := r.takeFingerprint(ctx, r.refOf(r.op.From, r.inst.Disks[i])); err != nil {
			return err
		}
		if err := r.copyToDest(ctx, i, r.refOf(r.op.To, to)); err != nil {
			return err
		}
		return r.takeFingerprint(ctx, r.refOf(r.op.To, to))
	})
	if err == nil {
		err = r.commitFingerprints(ctx)
	}
	if err != nil {
		return err
	}
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

// undefineStoppedDest removes the destination's definition. An adopted guest that has no other keeps it.
func (r *Runner) undefineStoppedDest(ctx context.Context) error {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d == nil {
		return err
	}
	source, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err == nil && source == nil && r.inst.Found != nil {
		err = fmt.Errorf("%w: the disks of %s on %s were written after they were copied to %s, which alone has its "+
			"domain", ErrFrozen, r.inst.Address, r.hostName(r.op.From), r.hostName(r.op.To))
	}
	if err != nil {
		return err
	}
	return r.undefineDomain(ctx, r.op.To)
}

// stepUnusedPrefix is followed by the token of an attempt whose copies are deleted although the guest could have run on
// them. Without that step, a missing copy may have been in use.
const stepUnusedPrefix = "unused "
