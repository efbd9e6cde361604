package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
)

func needsUpload(r *Runner) bool { return r.op.Backup.CopyTo.Bucket != "" }

func needsNoUpload(*Runner) bool { return false }

// inTurn makes a step of a backup wait until no other operation works on the guest's backups and, if the step uploads,
// until the fleet has room for that. The run keeps its turn for the later steps. The step is skipped if a newer backup
// is to do its work.
func inTurn(uploads func(*Runner) bool, do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		if !r.op.IsReleased() { // It has its guest, which keeps the others away.
			return untilFenced(do)(ctx, r)
		}
		switch err := r.awaitTurn(ctx, uploads(r)); {
		case err == nil:
			return do(ctx, r)
		case !errors.Is(err, backup.ErrSuperseded):
			return err
		case uploads(r) && r.aborted == nil:
			r.warn(fmt.Sprintf("%s is not copied off site before the next backup", r.op.Backup.Released.ID))
		case uploads(r) && r.op.Backup.Asked:
			return fmt.Errorf("%w: %s is made, but not copied off site: %w", ErrInvalid, r.op.Backup.Released.ID, err)
		}
		return nil
	}
}

// awaitTurn sets r.place. A run whose abort came too late doesn't wait, and leaves the work to the next backup.
func (r *Runner) awaitTurn(ctx context.Context, uploads bool) error {
	if r.place != nil && (r.place.Uploads || !uploads) {
		return nil
	}
	r.leaveUploadLine()
	r.place = &backup.UploadPlace{
		Operation: r.op.ID, Guest: r.op.Backup.Released.UUID(), Tenant: r.op.Owner(), Asked: r.op.Backup.Asked,
		Uploads: uploads, Answer: make(chan error, 1),
	}
	r.env.uploads.Join(r.place, r.uploadLimit())
	err := backup.ErrSuperseded
	if len(r.place.Answer) > 0 {
		err = <-r.place.Answer
	} else if r.aborted != nil {
		r.report(planner.Progress{Step: state.StepNote, Message: "the backup is made, and waits for other uploads"})
		select {
		case err = <-r.place.Answer:
		case <-r.aborted:
			err = ErrAborted
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		r.leaveUploadLine()
	}
	return err
}

func (r *Runner) leaveUploadLine() {
	if r.place != nil {
		r.env.uploads.Leave(r.place, r.uploadLimit())
		r.place = nil
	}
}

// uploadLimit is parallel_total. Uploads are counted apart from the backups that read disks.
func (r *Runner) uploadLimit() int {
	return r.env.Record.State().Whole().Backup.WithDefaults().ParallelTotal
}
