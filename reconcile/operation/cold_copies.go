package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// areDisksCopied reports whether the files of the latest attempt are complete, still exist, and are no older than the
// source's. An undo that a crash interrupted may have begun to delete them.
func areDisksCopied(ctx context.Context, r *Runner) (bool, error) {
	switch {
	case !r.needsDestFiles() || r.isCommitted("moved"):
		return true, nil
	case len(r.attempts()) == 0:
		return r.isCommitted("copy"), nil
	case !r.isCommitted(stepCopiedPrefix + r.lastAttempt()):
		return false, nil
	}
	if exist, err := r.disksExist(ctx, r.op.To, r.destDisks()); err != nil || !exist {
		return false, err
	}
	return r.areCopiesCurrent(ctx)
}

// areCopiesCurrent reports whether the guest may go on with the copies: its source's disks are as they were copied, or
// it is active on the copies. In that case any later writes of the source go to the trash.
func (r *Runner) areCopiesCurrent(ctx context.Context) (bool, error) {
	if !r.hasCompleteCopy() {
		return true, nil
	}
	unwritten, err := r.areUnwritten(ctx, r.lastAttempt(), r.copiedRefs(r.op.From, r.inst.Disks)...)
	if err != nil || unwritten {
		return unwritten, err
	}
	if cleaned, err := r.wasCleanedWhileRevoking(ctx); err != nil || cleaned {
		return cleaned, err
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil && d != nil && d.Power.Active(), err
}

// wasCleanedWhileRevoking reports whether an earlier run has begun to delete the source's disks. Below LevelIdentity,
// a migration that is finished instead of undone can't commit that it got so far.
func (r *Runner) wasCleanedWhileRevoking(ctx context.Context) (bool, error) {
	if r.op.Phase != state.Revoking {
		return false, nil
	}
	if d, err := r.findDomain(ctx, r.op.From, r.inst.Generation); err != nil || d != nil {
		return false, err
	}
	exist, err := r.disksExist(ctx, r.op.From, r.inst.Disks)
	return err == nil && !exist, err
}

func (r *Runner) hasCompleteCopy() bool {
	return len(r.attempts()) > 0 && r.isCommitted(stepCopiedPrefix+r.lastAttempt())
}

// copiedRefs returns where a host has those of the disks that are copied and that the guest writes to.
func (r *Runner) copiedRefs(host spec.Address, disks []state.Disk) (all []disk.Ref) {
	for _, d := range disks {
		if r.isCopied(d) && d.Role != string(hypervisor.DiskConfig) {
			all = append(all, r.refOf(host, d))
		}
	}
	return all
}

func copyDisks(ctx context.Context, r *Runner) error {
	if err := r.stopRevoking(ctx); err != nil { // The source's definition has gone, and the copies are out of date.
		return err
	}
	if len(r.attempts()) > 0 { // Nobody may start the guest on the files of an earlier attempt while they go.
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
		if err := r.copyDisk(ctx, i, r.refOf(r.op.To, to)); err != nil {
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
	return r.commitStep(ctx, stepCopiedPrefix+r.lastAttempt())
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
			"domain: copy them there by hand, and start it", ErrFrozen, r.inst.Address, r.hostName(r.op.From),
			r.hostName(r.op.To))
	}
	if err != nil {
		return err
	}
	return r.undefineDomain(ctx, r.op.To)
}

// hasRunAtDest reports whether somebody has started the guest on the copies, which makes them its newest disks.
func (r *Runner) hasRunAtDest(ctx context.Context) (bool, error) {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d == nil || d.Power.Active() || !r.hasCompleteCopy() {
		return err == nil && d != nil && d.Power.Active(), err
	}
	unwritten, err := r.areUnwritten(ctx, r.lastAttempt(), r.copiedRefs(r.op.To, r.destDisks())...)
	if err != nil || unwritten {
		return false, err
	}
	return areDisksCopied(ctx, r)
}

// wasWrittenSinceCopy reports whether a file of a cold migration, at either end, may differ from its complete copy.
func (r *Runner) wasWrittenSinceCopy(ctx context.Context, at disk.Ref) (bool, error) {
	for _, token := range slices.Backward(r.attempts()) {
		files := slices.Concat(r.copiedRefs(r.op.From, r.inst.Disks), r.copiedRefs(r.op.To, r.attemptDisks(token)))
		if slices.Contains(files, at) && r.isCommitted(stepCopiedPrefix+token) {
			unwritten, err := r.areUnwritten(ctx, token, at)
			return !unwritten, err
		}
	}
	return at.Host == r.op.From, nil
}

// isCopyingAgain reports whether a cold migration may have removed both definitions itself: the source's to leave it,
// and the destination's to replace outdated copies. The source must still have the disks.
func (r *Runner) isCopyingAgain(ctx context.Context) bool {
	if r.op.Kind != state.Cold || !r.isCommitted(stepLeaving) || r.isCommitted(state.StepMoved) {
		return false
	}
	if exist, err := r.disksExist(ctx, r.op.From, r.inst.Disks); err != nil || !exist {
		return false
	}
	if !r.hasCompleteCopy() {
		return true
	}
	current, err := r.areCopiesCurrent(ctx)
	return err == nil && !current
}

// stepUnusedPrefix is followed by the token of an attempt whose copies are deleted because the domain has vanished.
// Without that step, a missing copy may have been in use.
const stepUnusedPrefix = "unused "

// commitCopiesUnused commits that step for the latest attempt.
func (r *Runner) commitCopiesUnused(ctx context.Context) error {
	if !r.hasCompleteCopy() {
		return nil
	}
	return r.commitFact(ctx, stepUnusedPrefix+r.lastAttempt())
}

// areCopiesUnused reports whether a cold migration's source still has the disks, and nothing has written to the copies.
// That proves too little for a revert, whose kept disks have no fingerprints, and for a guest that can change its TPM
// while it runs from a shared disk.
func (r *Runner) areCopiesUnused(ctx context.Context) bool {
	if r.op.Kind != state.Cold || r.op.Reverts || r.isCommitted(state.StepMoved) ||
		!r.inst.TPM().IsZero() && len(r.sharedPools()) > 0 {
		return false
	}
	for _, at := range r.copiedRefs(r.op.To, r.destDisks()) {
		exists, err := r.fileExists(ctx, at)
		if err == nil && !exists && r.isCommitted(stepUnusedPrefix+r.lastAttempt()) {
			continue
		}
		if unwritten, err := r.areUnwritten(ctx, r.lastAttempt(), at); err != nil || !unwritten {
			return false
		}
	}
	exist, err := r.disksExist(ctx, r.op.From, r.inst.Disks)
	return err == nil && exist
}

// stepRanAtSource keeps checkSourceUnused comparing when the source's definition has gone again.
const stepRanAtSource = "ran at source"

// checkSourceUnused freezes a guest that has run at the source of a cold migration after its move was committed, on a
// definition that arrived late. Its copies are then out of date. Starting it at the destination by hand accepts them.
func (r *Runner) checkSourceUnused(ctx context.Context) error {
	if r.op.Kind != state.Cold || !r.isCommitted(state.StepMoved) || r.isGivenUp(r.op.From) {
		return nil
	}
	source, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil {
		return err
	}
	if source == nil && !r.isCommitted(stepRanAtSource) {
		if written, err := r.wasSourceWrittenUnseen(ctx); err != nil || !written {
			return err
		}
	}
	if source == nil || !source.Power.Active() {
		if current, err := r.isSourceAsCopied(ctx); err != nil || current {
			return err
		}
		if d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1); err != nil || d != nil && d.Power.Active() {
			return err
		}
	}
	if err := r.commitFact(ctx, stepRanAtSource); err != nil {
		return err
	}
	from, to := r.hostName(r.op.From), r.hostName(r.op.To)
	if source == nil {
		return withRemedy(KeepNewest, fmt.Errorf(
			"%w: %s may have run on %s after it moved to %s, and has no domain on %[3]s now: have "+
				"domain %[5]s run on the host that has its newest disk, as docs/recovery.md describes (%[6]s)",
			ErrFrozen, r.inst.Address, from, to, r.inst.Domain, r.describeCopies()))
	}
	return withRemedy(KeepNewest, fmt.Errorf(
		"%w: %s has run on %s after it moved to %s: have domain %s run only on the host that has its "+
			"newest disk, run `novaplan takeover` if that is %[3]s, and apply",
		ErrFrozen, r.inst.Address, from, to, r.inst.Domain))
}

// describeCopies names each disk that was copied, and its copy.
func (r *Runner) describeCopies() string {
	var pairs []string
	for i, to := range r.destDisks() {
		if from := r.inst.Disks[i]; r.isCopied(from) && from.Role != string(hypervisor.DiskConfig) {
			pairs = append(pairs, from.Path+" became "+to.Path)
		}
	}
	return cmp.Or(strings.Join(pairs, ", "), "its disks are shared")
}

// wasSourceWrittenUnseen reports whether write times show that a disk at the source has changed while the migration was
// interrupted. A migration that an older release began has no fingerprints to compare.
func (r *Runner) wasSourceWrittenUnseen(ctx context.Context) (bool, error) {
	if !r.resumed || len(r.attempts()) == 0 || len(r.committedFingerprints(r.lastAttempt())) == 0 {
		return false, nil
	}
	return r.isAnyWritten(ctx, slices.DeleteFunc(r.copiedRefs(r.op.From, r.inst.Disks), func(at disk.Ref) bool {
		return !disk.TraitsOf(at.Pool).WriteTimes
	}))
}

// isSourceAsCopied reports whether the source's TPM, and those of its disks that aren't deleted yet, are unchanged.
func (r *Runner) isSourceAsCopied(ctx context.Context) (bool, error) {
	if written, err := r.isAnyWritten(ctx, r.copiedRefs(r.op.From, r.inst.Disks)); err != nil || written {
		return false, err
	}
	return isTPMCopied(ctx, r)
}

// isAnyWritten reports whether one of the files still exists, and may differ from its copy.
func (r *Runner) isAnyWritten(ctx context.Context, files []disk.Ref) (bool, error) {
	for _, at := range files {
		written, err := r.wasWrittenSinceCopy(ctx, at)
		if err == nil && written {
			written, err = r.fileExists(ctx, at)
		}
		if err != nil || written {
			return written, err
		}
	}
	return false, nil
}
