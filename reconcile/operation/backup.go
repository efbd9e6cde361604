package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// backupSequences make backups and tend them.
func backupSequences() []Sequence {
	return []Sequence{
		{state.SnapshotOrBackup, state.MakeBackup, !ontoReplica, backupSteps(), Rules{Binding: binds("backup")}},
		{state.TendBackups, state.VerifyBackups, !ontoReplica, verifyBackupSteps(), Rules{SkipsFirmware: true}},
		{state.TendBackups, state.DiscardBackups, !ontoReplica, discardBackupSteps(), discarding},
		{state.TendBackups, state.HoldBackups, !ontoReplica, holdBackupSteps(), Rules{SkipsFirmware: true}},
		{state.TendBackups, state.ReleaseBackups, !ontoReplica, releaseBackupSteps(), Rules{SkipsFirmware: true}},
		{state.TendBackups, state.ScanBackups, !ontoReplica, scanBackupSteps(), Rules{SkipsFirmware: true}},
	}
}

// backupSteps copy all disks of an instance to a store.
func backupSteps() []Step {
	return []Step{
		stampRequestStep(),
		thawStep(),
		{Name: "backup", Does: "Copy all disks from one instant, only the changed blocks where " +
			"a bitmap is intact, and only what an unfinished backup lacks. Remove older bitmaps, and release the guest. Compress the copies into the store, " +
			"read them back, write the manifest and record the backup.",
			Is: isBackedUp, Do: untilFenced(backUp), Undo: deleteBackupAttempts},
		{Name: "clean", Does: "Delete the temporary files.", Do: cleanAfterBackup},
		{Name: "copy", Does: "With copy_to, send what the bucket lacks of the backup's chain, and one older backup. " +
			"Read them back and record the copies.", Do: inTurn(needsUpload, copyBackups)},
		{Name: "prune", Does: "Look at the files of the backups that the rules keep. Delete the others, unless " +
			"they have to stand in for broken ones.", Do: inTurn(needsNoUpload, pruneBackups)},
		{Name: "verify", Does: "After a scheduled backup, read the older backups that are due for it, within the budget.",
			Is: hasNothingToVerify, Do: verifyInTurn},
	}
}

// backupID returns the ID of the backup that an attempt makes.
func (r *Runner) backupID(token string) string {
	return state.BackupID(r.journal().Subject().Name, r.op.Started, token)
}

// madeBackup returns the operation's backup once it is recorded, and otherwise nil.
func (r *Runner) madeBackup() *state.Backup {
	if r.op.IsReleased() {
		b, _ := r.env.Record.State().Backups.Get(r.op.Backup.Released.ID)
		return b
	}
	if tokens := r.journal().Attempts(); len(tokens) > 0 {
		b, _ := r.env.Record.State().Backups.Get(r.backupID(tokens[len(tokens)-1]))
		return b
	}
	return nil
}

func isBackedUp(_ context.Context, r *Runner) (bool, error) {
	return r.madeBackup() != nil || r.op.IsStored(), nil
}

func backUp(ctx context.Context, r *Runner) error {
	if mutant.RebootForBackup {
		r.plantReboot(ctx, r.inst.Host)
	}
	if r.op.IsReleased() {
		return fmt.Errorf("%w: the backup was interrupted after its disks were read; %s makes another",
			ErrInvalid, advise.Command("backup %s", r.op.BackedUp()))
	}
	err := r.pruneIfFull(ctx, attemptBackup(ctx, r))
	if r.op.IsReleased() && !isAnyOf(err, ErrAborted, ErrLost) { // The step can't be repeated without the guest.
		return asDefinite(err)
	}
	return err
}

func attemptBackup(ctx context.Context, r *Runner) error {
	if err := deleteBackupAttempts(ctx, r); err != nil {
		return err
	}
	if err := r.prepareStore(ctx); err != nil {
		return err
	}
	if err := r.tender().CheckMounted(ctx, r.backupStore(), r.journal().Subject()); err != nil {
		return err
	}
	r.walked = nil
	b, err := r.describeBackup(ctx)
	if err != nil {
		return err
	}
	parent, err := r.findParent(ctx, &b)
	if err == nil {
		parent, err = r.reviewUnfinished(ctx, &b, parent)
	}
	if err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	token := r.journal().Attempts()[len(r.journal().Attempts())-1]
	b.ID = r.backupID(token)
	store, parent, err := r.enterSubfolder(ctx, &b, parent)
	if err != nil {
		return err
	}
	m := backup.Manifest{Cluster: r.cluster, Fleet: r.fleet, Mode: r.env.Record.State().Mode}
	if err := r.addFirmware(ctx, &m); err != nil {
		return err
	}
	if r.journal().Subject().Found != nil {
		m.Document = r.inst.Found.Document
	}
	idle, err := r.findIdleDisks(ctx, &b)
	if err == nil {
		err = r.saveDisks(ctx, store, &b, parent, token)
	}
	if err != nil {
		return err
	}
	b.Unchanged = idle.areAll(&b)
	b.Checked = time.Now().UTC()
	m.Backup = b
	if err := backup.WriteManifest(ctx, store, m); err != nil {
		return err
	}
	news := &state.BackupNews{Put: []state.Backup{b}}
	if r.unfinished() != nil { // The backup has its files now.
		news.Unfinished = &state.UnfinishedBackup{UUID: b.UUID}
	}
	return r.tender().Record.CommitBackups(ctx, news)
}

// deleteBackupAttempts removes the traces of attempts that made no backup, except what a later one can go on with. A
// store that fails must not keep the instance busy, so files there may be left.
func deleteBackupAttempts(ctx context.Context, r *Runner) error {
	if err := r.retireBackupFiles(ctx); err != nil {
		return err
	}
	var failed []string
	for _, token := range r.journal().Attempts() {
		if _, made := r.env.Record.State().Backups.Get(r.backupID(token)); !made {
			failed = append(failed, r.backupID(token))
		}
	}
	r.dropMarks(ctx, slices.DeleteFunc(slices.Concat(failed, r.walkIDs()), r.unfinished().Needs))
	for _, id := range slices.DeleteFunc(failed, r.hasTrashedFile) {
		if err := r.deleteAttempt(ctx, id); err != nil {
			r.warn("files of the unfinished backup " + id + " may be left: " + err.Error())
			continue
		}
		r.tender().RemoveSubfolder(ctx, r.journal().StoreOf(id), r.journal().Subject().UUID, id)
	}
	return ctx.Err()
}

// bucketPatience is how long a guest waits for a bucket to delete an unfinished backup. It may need a restart.
const bucketPatience = 30 * time.Second

func (r *Runner) deleteAttempt(ctx context.Context, id string) error {
	where := r.journal().StoreOf(id)
	if where.Bucket != "" && !r.op.IsReleased() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, bucketPatience)
		defer cancel()
	}
	return r.tender().DeleteFiles(ctx, where, id, r.unrecordedStems(id))
}

// hasTrashedFile reports whether the trash has a file that a host was compressing for a backup. The host may still be
// writing it, and the record has all other files of such a backup.
func (r *Runner) hasTrashedFile(id string) bool {
	stems := r.journal().StepsWith(journal.StepPackingPart + id + " ")
	for n := 0; r.isCommitted(journal.StepPacking+id) && n < len(r.journal().Subject().BackedUpDisks()); n++ {
		stems = append(stems, state.DiskStem(id, n))
	}
	return slices.ContainsFunc(stems, func(stem string) bool {
		at := r.journal().PlainRef(id, stem)
		return r.env.Record.State().HasInTrash(at.Host, at.RecordedPool(), at.Path())
	})
}

func cleanAfterBackup(ctx context.Context, r *Runner) error {
	if r.op.IsReleased() {
		return r.finishStoring(ctx)
	}
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	made := r.madeBackup()
	for _, b := range r.env.Record.State().BackupsOf(r.journal().Subject().UUID) {
		if made != nil && b.ID != made.ID {
			r.dropMarks(ctx, []string{b.ID})
			break
		}
	}
	return ctx.Err()
}

// untilFenced ends a step of a backup when the guest's host is fenced. Work on a store may take days without a call to
// that host, and the guest's evacuation waits for the operation. A released one goes on, unless that host has its
// files.
func untilFenced(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		host, id := r.inst.Host, r.op.ID
		if r.isFenced(host) && !r.wasFencedSinceStart() { // It answers, or the run would have ended.
			return do(ctx, r)
		}
		during, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			for loop.Sleep(during, time.Second) == nil {
				if op, ok := r.env.Record.State().Operations.Get(id); ok && op.IsReleased() && op.From == "" {
					return
				}
				if r.isFenced(host) {
					cancel()
				}
			}
		}()
		if err := do(during, r); err == nil || during.Err() == nil || ctx.Err() != nil {
			return err
		}
		// A commit that was interrupted may still record the backup. It must do so before an undo looks for it.
		if err := r.commitOnce(ctx, "interrupted"); err != nil {
			return err
		}
		if !r.op.IsReleased() {
			if err := thawStep().Do(ctx, r); err != nil { // If the host is silent, the operation is abandoned.
				return err
			}
		}
		return fmt.Errorf("%w: %s is marked as fenced", ErrInvalid, r.hostName(host))
	}
}
