package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// An attempt is one try at creating an operation's files, such as the destination's disks in a migration between local
// pools. Each attempt has a unique token, which is part of its file names. The token is committed before any file is
// created, so a later run knows which files may exist. A late call that was meant for an earlier attempt or operation
// can't hit a file of the current one.

// beginAttempt commits the token of a new attempt. The token is random, because no counter survives a lost record.
func (r *Runner) beginAttempt(ctx context.Context) error {
	return r.commitStep(ctx, journal.StepAttempt+hostwork.NewToken())
}

// needsDestFiles reports whether the destination of a migration may lack any file of the guest.
func (r *Runner) needsDestFiles() bool {
	return r.inst.NeedsCopy() || slices.ContainsFunc(r.inst.Disks, r.inst.Travels)
}

// createDestFiles deletes the files of earlier attempts, begins a new attempt, and calls each to create the
// destination's file for every disk that is copied.
func (r *Runner) createDestFiles(ctx context.Context, each func(i int, to state.Disk) error) error {
	if err := r.deleteAttempts(ctx, 0); err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	if err := r.chooseBases(ctx); err != nil {
		return err
	}
	if err := r.reserveDestNames(ctx, r.lastAttempt()); err != nil {
		return err
	}
	for i, to := range r.journal().DestDisks() {
		var err error
		if r.journal().IsOnBase(i) {
			err = r.prepareBase(ctx, i, to)
		} else if r.journal().IsCopied(to) {
			err = each(i, to)
		} else if r.inst.Travels(to) && !r.journal().IsReverted(to) {
			err = r.provideBorrowed(ctx, i)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// destRenames returns the source's and the destination's paths of the disks that the hosts don't share.
func (r *Runner) destRenames() (files []hypervisor.DiskRename) {
	for i, d := range r.journal().DestDisks() {
		if r.inst.Travels(d) {
			from, to := r.journal().MigratedPaths(i)
			files = append(files, hypervisor.DiskRename{From: from, To: to})
		}
	}
	return files
}

// usesDestDisks reports whether a domain uses the disks of the latest attempt.
func (r *Runner) usesDestDisks(d *hypervisor.Domain) bool {
	return len(r.journal().Attempts()) == 0 || !slices.ContainsFunc(r.journal().DestDisks(), func(want state.Disk) bool {
		return (r.journal().IsCopied(want) || r.journal().IsReverted(want)) && !slices.Contains(d.Disks, want.Path)
	})
}

// deleteAttempts retires the files of all attempts of a migration except the last keep.
func (r *Runner) deleteAttempts(ctx context.Context, keep int) error {
	if err := r.endSending(ctx); err != nil {
		return err
	}
	if keep == 0 && r.op.Kind == state.Cold && r.inst.NeedsCopy() && r.hasCompleteCopy() && !r.isFenced(r.op.From) {
		switch old := r.observeMigration(ctx, r.op.To).Old; { // The copies may be all that is left.
		case old.IsInUse():
		case old.Err != nil:
			return old.Err
		case old.Missing:
			return r.freezeError(r.observeMigration(ctx))
		}
	}
	if keep == 0 && r.mayHaveUsedCopies() {
		if err := r.commitStep(ctx, stepUnusedPrefix+r.lastAttempt()); err != nil {
			return err
		}
	}
	if keep == 0 {
		if err := r.giveBasesBack(ctx); err != nil {
			return err
		}
	}
	tokens := r.journal().Attempts()
	return r.retire(ctx, r.journal().FilesWhere(func(f journal.File) bool {
		isOnLostSource := f.Ref.Host == r.op.From && (r.isFenced(r.op.From) || r.isGivenUp(r.op.From))
		return slices.Contains(tokens[:max(0, len(tokens)-keep)], f.Attempt) && !isOnLostSource
	}))
}

// repairConfigDrive restores a missing or incomplete config drive at the destination. An undo deletes the config drive
// first, so a guest that arrived at that moment has none. An earlier repair may also have been interrupted.
func (r *Runner) repairConfigDrive(ctx context.Context) error {
	for i, to := range r.journal().DestDisks() {
		if to.Role != string(hypervisor.DiskConfig) || !r.journal().IsCopied(to) {
			continue
		}
		if err := r.repairCopy(ctx, i, r.refOf(r.op.To, to)); err != nil {
			return err
		}
	}
	return nil
}

// repairCopy makes a file at the destination equal to the source's. The domain already refers to the file by name, so
// it is rewritten under that name, as an exception to the rule that names are not reused.
func (r *Runner) repairCopy(ctx context.Context, i int, to disk.Ref) error {
	if _, err := r.readFile(ctx, to); err != nil {
		switch {
		case !errors.Is(err, hypervisor.ErrNotFound):
			return err
		case r.isGivenUp(r.op.From):
			return r.writeDestConfigDrive(ctx, r.journal().DestDisks()[i])
		}
		r.begun[repairingDrive] = true
		return r.copyToDest(ctx, i, to)
	}
	if r.isGivenUp(r.op.From) {
		return nil
	}
	from := r.refOf(r.op.From, r.inst.Disks[i])
	v, err := r.readFile(ctx, from)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil // The source's file is deleted only after the comparison.
	}
	if err != nil {
		return err
	}
	if same, err := r.haveSameBytes(ctx, from, to); err != nil || same {
		return err
	}
	r.log.Warn("a half-written config drive is written again", "volume", to.Name, "host", r.hostName(to.Host))
	r.begun[repairingDrive] = true
	return r.transfers().Run(ctx, transfer.Request{
		From: transfer.Volume(from, v), To: to, Format: v.Format, Exact: true, Small: true,
	})
}

// repairingDrive is in Runner.begun once the destination's config drive is known to need the source's.
const repairingDrive = "repairing"
