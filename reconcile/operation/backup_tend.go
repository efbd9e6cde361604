package operation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/backup/tend"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

func scanBackupSteps() []Step {
	return []Step{{Name: "scan",
		Does: "Record the backups whose manifests are in a store, and judge those again that the record has there.",
		Do:   func(ctx context.Context, r *Runner) error { return r.tender().Scan(ctx, r.op.Backup.Store) }}}
}

func verifyBackupSteps() []Step {
	return []Step{{Name: "verify",
		Does: "Read all files of the backups, their parents and their copies, and record which are damaged.",
		Do:   func(ctx context.Context, r *Runner) error { return r.tender().Verify(ctx, r.op.Backup.IDs) }}}
}

func discardBackupSteps() []Step {
	return []Step{{Name: "discard",
		Does: "Delete the files of the backups, the newest first. Those of another fleet are only forgotten.",
		Do:   func(ctx context.Context, r *Runner) error { return r.tender().Discard(ctx, r.op.Backup.IDs) }}}
}

func holdBackupSteps() []Step {
	return []Step{{Name: "hold", Does: "Record the holds of the backups, and write a file for each beside the backup.",
		Do: func(ctx context.Context, r *Runner) error {
			hold := &state.BackupHold{Note: r.op.Backup.Note, By: r.op.Backup.By, Since: r.op.Approved}
			return r.tender().Hold(ctx, r.op.Backup.IDs, hold)
		}}}
}

func releaseBackupSteps() []Step {
	return []Step{{Name: "release", Does: "Delete the files of the holds, and record that they have ended.",
		Do: func(ctx context.Context, r *Runner) error { return r.tender().Release(ctx, r.op.Backup.IDs) }}}
}

func pruneBackups(ctx context.Context, r *Runner) error {
	if made := r.madeBackup(); made != nil {
		return r.tender().Prune(ctx, made)
	}
	return nil
}

// pruneIfFull applies the rules to the older backups if a new one has failed for lack of room. A full store would
// otherwise stay full, however few backups its rules keep. It returns the failure, with advice.
func (r *Runner) pruneIfFull(ctx context.Context, failure error) error {
	st := r.env.Record.State()
	isFull := errors.Is(failure, hypervisor.ErrNoSpace) ||
		platform.IsErrno(failure, syscall.ENOSPC) || platform.IsErrno(failure, syscall.EDQUOT)
	if !isFull || ctx.Err() != nil {
		return failure
	}
	subject, where := r.journal().Subject(), r.backupStore()
	if u, ok := st.Unfinished.Get(subject.UUID); ok && (where.InPool() || !errors.Is(failure, hypervisor.ErrNoSpace)) {
		if _, err := r.trimUnfinished(ctx, u, nil); err != nil { // It is what fills the store.
			return errors.Join(failure, err)
		}
	}
	// An earlier operation may be uploading the guest's backups. It prunes them afterwards.
	isTended := slices.ContainsFunc(st.Running(), func(op *state.Operation) bool {
		return op.IsStored() && op.Backup.Released.UUID() == subject.UUID
	})
	if !isTended {
		if err := r.tender().PruneWithoutNew(ctx, where, subject); err != nil {
			return errors.Join(failure, err)
		}
	}
	return fmt.Errorf("%w; to make room in %s, keep fewer backups in the backup block, or delete some: %s lists them",
		failure, where, advise.Command("backup list %s", r.op.BackedUp()))
}

func hasNothingToVerify(_ context.Context, r *Runner) (bool, error) {
	made := r.madeBackup()
	return made == nil || r.op.Backup.Asked || !r.op.IsReleased() || len(r.tender().DueForVerifying(made)) == 0, nil
}

// verifyInTurn waits like an upload, because it may read for hours. The new backup is complete, so the operation
// succeeds even if this ends early, and a later one goes on. It commits StepUnverified unless all were found sound.
func verifyInTurn(ctx context.Context, r *Runner) error {
	var due []*state.Backup
	err := r.awaitTurn(ctx, true)
	if made := r.madeBackup(); err == nil && made != nil {
		due = r.tender().DueForVerifying(made)
		err = r.tender().VerifyInTurn(ctx, made)
	}
	if ctx.Err() != nil || errors.Is(err, ErrLost) {
		return err
	}
	if err != nil && !isAnyOf(err, backup.ErrSuperseded, ErrAborted) {
		r.warn("older backups weren't verified: " + err.Error())
	} else if !slices.ContainsFunc(due, r.isUnsound) {
		return nil
	}
	return r.commitOnce(ctx, state.StepUnverified)
}

// isUnsound reports whether the record now has a backup as damaged or unreadable.
func (r *Runner) isUnsound(b *state.Backup) bool {
	now, ok := r.env.Record.State().Backups.Get(b.ID)
	return ok && (now.Damage != "" || now.Unreadable != "")
}

// copyBackups fails the operation unless the new backup can be restored from the bucket. The backup stays, and its own
// store is still pruned, or an outage of the bucket would fill that store.
func copyBackups(ctx context.Context, r *Runner) error {
	made, t := r.madeBackup(), r.tender()
	if made == nil || t.CopyTo.Bucket == "" {
		return nil
	}
	if r.aborted == nil { // An abort has come too late for the backup; see runAbortable.
		if t.LacksCopy(made) {
			r.warn(fmt.Sprintf("%s is not copied to %s before the next backup", made.ID, t.CopyTo))
		}
		return nil
	}
	err := t.CopyOffsite(ctx, made)
	if err == nil || ctx.Err() != nil || t.Supervisor.IsInterruption(err) {
		return err
	}
	if err := pruneBackups(ctx, r); err != nil {
		return err
	}
	return fmt.Errorf("%w: %s is in %s, but its copy has failed; the next backup tries again: %w",
		ErrInvalid, made.ID, made.Store, err)
}

// namedBackups returns the operation's backups that are still recorded, the newest first.
func (r *Runner) namedBackups(st state.State) []*state.Backup {
	return tend.Lookup(st, r.op.Backup.IDs)
}

func (r *Runner) noteDamage(ctx context.Context, id string, readErr error) error {
	return r.tender().NoteDamage(ctx, id, readErr)
}

// tender returns a Tender that works on behalf of the operation, which must have a BackupJob.
func (r *Runner) tender() *tend.Tender {
	return &tend.Tender{
		Record: tending{r}, Stores: tending{r}, Supervisor: tending{r},
		Log: r.log, CopyTo: r.op.Backup.CopyTo, ErrInvalid: ErrInvalid,
	}
}

// stepPruningPrefix, followed by an ID, is committed once the files of that backup were seen in their store.
// stepSparedPrefix takes that back.
const (
	stepPruningPrefix = "pruning "
	stepSparedPrefix  = "spared "
)

func isPruning(j journal.Journal, id string) bool {
	return j.IsCommitted(stepPruningPrefix+id) && !j.IsCommitted(stepSparedPrefix+id)
}

// tending implements the interfaces of package tend for an operation.
type tending struct{ r *Runner }

func (t tending) State() state.State       { return t.r.env.Record.State() }
func (t tending) CheckLeader() error       { return t.r.base.CheckLeader() }
func (t tending) IsPruning(id string) bool { return isPruning(t.r.journal(), id) }
func (t tending) Bandwidth() int64         { return t.r.backupBandwidth() }
func (t tending) Warn(message string)      { t.r.warn(message) }

func (t tending) IsBeingPruned(id string) bool {
	return slices.ContainsFunc(t.State().Running(), func(op *state.Operation) bool {
		return isPruning(journal.StepsOf(*op), id)
	})
}

// MarkPruning fails if a restore or a hold of the backup was approved after the pruning began.
func (t tending) MarkPruning(ctx context.Context, id string) error {
	if t.r.isCommitted(stepSparedPrefix + id) {
		return errors.New("another operation has used it")
	}
	if err := t.r.commitStep(ctx, stepPruningPrefix+id); err != nil {
		return err
	}
	for op := range t.State().Open() {
		if op.Backup != nil && slices.Contains(op.Backup.IDs, id) {
			return errors.Join(fmt.Errorf("operation %s uses it", op.ID), t.r.commitStep(ctx, stepSparedPrefix+id))
		}
	}
	if t.State().HeldAmong([]string{id}) != nil && !mutant.IgnoreHold {
		return errors.Join(errors.New("it is held"), t.r.commitStep(ctx, stepSparedPrefix+id))
	}
	return nil
}

func (t tending) CommitStep(ctx context.Context, step string) error { return t.r.commitStep(ctx, step) }

func (t tending) StepsWith(prefixes ...string) []string { return t.r.journal().StepsWith(prefixes...) }

func (t tending) CommitBackups(ctx context.Context, news *state.BackupNews) error {
	return t.r.commit(ctx, state.Command{
		Step: &state.Step{Operation: t.r.op.ID, Epoch: t.r.op.Epoch, Step: "backups", Backups: news},
	})
}

func (t tending) Open(ctx context.Context, where state.BackupStore, write bool) (backup.Store, error) {
	return t.r.openStore(ctx, where, write)
}

// Access uses the applied spec, so that an operation that is resumed has the present credentials.
func (t tending) Access() backup.Access {
	reporter := t.r.reporter()
	return backup.Access{
		Spec: t.State().Whole(), Unseal: t.r.env.Unseal, Folders: t.r.env.Backups,
		Retrying: func(message string) { reporter.Report(planner.Progress{Step: "waiting: " + message}) },
	}
}

func (t tending) Announce(activity string) error {
	if t.r.isAborted() {
		return ErrAborted
	}
	t.r.report(planner.Progress{Step: activity})
	return nil
}

func (t tending) Meter(activity string, done, total int64) io.Writer {
	return &progressWriter{done: done, total: total, progress: t.r.reporter().TransferProgress(activity)}
}

func (tending) IsInterruption(err error) bool {
	return isUnanswered(err) || isAnyOf(err, ErrAborted, ErrLost)
}
