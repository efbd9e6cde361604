package operation

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// findLoaded returns the files of the latest attempt at a restore that are still being filled, if a load can go on with
// them. It returns none if that attempt has to be retired.
func (r *Runner) findLoaded(ctx context.Context) ([]journal.File, error) {
	r.goesOnLoading = false
	files := r.journal().FilesWhere(func(f journal.File) bool { return f.Latest && r.transfers().IsResumable(f.Ref) })
	spoiled := r.journal().FilesWhere(func(f journal.File) bool { return f.Latest && r.transfers().IsSpoiled(f.Ref) })
	if len(spoiled) > 0 || slices.ContainsFunc(files, func(f journal.File) bool { return f.Stage > journal.Intended }) {
		return nil, nil
	}
	for _, f := range files {
		if exists, err := r.fileExists(ctx, f.Ref); err != nil || !exists {
			return nil, err
		}
	}
	r.goesOnLoading = len(files) > 0
	return files, nil
}

// resumeOrRetry keeps the latest attempt at a restore if a load can go on with it. Otherwise it calls retire, and
// begins another.
func (r *Runner) resumeOrRetry(ctx context.Context, retire func(context.Context, *Runner) error) error {
	if loaded, err := r.findLoaded(ctx); err != nil || len(loaded) > 0 {
		return err
	}
	if err := retire(ctx, r); err != nil {
		return err
	}
	return r.beginAttempt(ctx)
}
