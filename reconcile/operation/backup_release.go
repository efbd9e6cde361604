package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// releaseGuest lets the guest and the host's turn go, once the disks of b are read and b.Parent is known. From then on
// anything may happen to the guest, and the run must not touch its domain or its disks. r.inst remains as a memory of
// where the temporary files are. A second call does nothing.
func (r *Runner) releaseGuest(ctx context.Context, b *state.Backup) error {
	if !r.op.IsBackup() || r.op.IsReleased() {
		return nil
	}
	if j := r.journal(); j.IsStreamed(j.LastAttempt()) { // Its temporary files may be snapshots of the disks.
		if err := retireFiles(ctx, r); err != nil {
			return err
		}
	}
	r.dropMarks(ctx, append(backup.StaleMarks(r.env.Record.State(), b), r.walkIDs()...))
	r.saveFirmwareAtEnd(ctx)
	// An abort may have ended ctx. A commit that it interrupted would pass for a lost leadership.
	if err := r.commitStep(context.WithoutCancel(ctx), state.StepReadPrefix+b.ID); err != nil {
		return err
	}
	now, ok := r.env.Record.State().Operations.Get(r.op.ID)
	if !ok || !now.IsReleased() {
		return fmt.Errorf("%w: operation %s was abandoned", ErrLost, r.op.ID)
	}
	r.op.Instance, r.op.From, r.op.Backup = "", now.From, now.Backup
	return nil
}

// jobOwner returns the UUID for which EndCopy ends the operation's block jobs. The jobs of a released guest belong to
// its next operation.
func (r *Runner) jobOwner() string {
	if r.op.IsReleased() {
		return r.copierUUID()
	}
	return r.inst.UUID
}

// backupCopierUUID is copierUUID for a backup that releases its guest. A guest has two, however many backups are made,
// because only one of its operations at a time reads or stores, and only one uploads or prunes.
func (r *Runner) backupCopierUUID() string {
	if r.op.IsStored() {
		return state.InstanceUUID(r.cluster, spec.Address("tending "+r.op.Backup.Released.UUID()), 0)
	}
	return state.InstanceUUID(r.cluster, spec.Address("storing "+r.journal().Subject().UUID), 0)
}

// resumeReleased is Run for an operation that an earlier run has released. It checks nothing about the guest.
func (r *Runner) resumeReleased(ctx context.Context, seq Sequence) Outcome {
	r.resumed = true
	if cause := r.journal().UndoCause(); cause != nil {
		return r.failReleased(ctx, cause)
	}
	if r.op.IsStoring() { // Afterwards its copiers may be those of the next backup.
		r.transfers().CleanUp(ctx)
	}
	return r.runSteps(ctx, seq)
}

// finishStoring deletes the temporary files of a released backup that is recorded. The run then forgets the guest, so
// that it reaches a shared pool through any host.
func (r *Runner) finishStoring(ctx context.Context) error {
	if !r.op.IsStored() {
		if err := r.retireBackupFiles(ctx); err != nil {
			return err
		}
		if err := r.commitStep(ctx, state.StepStored); err != nil {
			return err
		}
	}
	r.inst, r.op.From = nil, ""
	return nil
}

// retireBackupFiles is retireFiles, but a released operation waits for no host. It leaves to the trash what it can't
// delete.
func (r *Runner) retireBackupFiles(ctx context.Context) error {
	err := retireFiles(ctx, r)
	if err == nil || !r.op.IsReleased() || ctx.Err() != nil || errors.Is(err, ErrLost) {
		return err
	}
	for _, f := range r.journal().Files() {
		// A store that hangs must not leave copies of whole disks in the guest's own pool.
		if slices.Contains(r.deleted, f.Ref) || !isUnanswered(err) && r.retire(ctx, []journal.File{f}) == nil {
			continue
		}
		if err := r.abandonFile(ctx, f, nil, "it can't be deleted now: "+err.Error()); err != nil {
			return err
		}
	}
	return nil
}

// failReleased ends a released operation, and removes what it has of a backup that isn't recorded. It never parks the
// operation, and freezes nothing.
func (r *Runner) failReleased(ctx context.Context, cause error) Outcome {
	if r.op.IsStored() {
		return Outcome{End: Undone, Err: cause}
	}
	r.aborted = nil
	err := r.commitUndoCause(ctx, cause) // This also waits for an interrupted commit that may record the backup.
	if err == nil {
		r.transfers().CleanUp(ctx)
		err = deleteBackupAttempts(ctx, r)
	}
	if err != nil {
		return Outcome{End: Lost, Err: errors.Join(cause, err)}
	}
	return Outcome{End: Undone, Err: cause}
}
