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
	"github.com/novaplan/novaplan/spec"
)

// retireFiles retires all files that the operation has made. It is the Undo of each step that makes files.
func retireFiles(ctx context.Context, r *Runner) error { return r.retire(ctx, r.journal().Files()) }

// deletionError is the error of a file that retire can't delete.
type deletionError struct {
	error
	pool disk.Ref // without a name
}

// Unwrap hides that a deletion went unanswered if the host itself has blamed the pool, so that it isn't retried.
func (e deletionError) Unwrap() error {
	if errors.As(e.error, new(*hypervisor.PoolError)) {
		return asDefinite(e.error)
	}
	return e.error
}

// retire gets rid of files. It deletes those that hold no writes of the guest, and moves the others to the trash. When
// a step or an undo is repeated for the last time, so do those that can't be deleted.
//
// The config drive is deleted first and fences the others. Once it is gone, no migration into these files can begin. So
// if the guest is absent when the next file is checked, it is still absent when that file's deletion takes effect,
// however late. A guest that arrives earlier loses only its config drive, which can be restored. Without a
// config drive among the files there is no fence; see late_deletion.go.
func (r *Runner) retire(ctx context.Context, files []journal.File) error {
	if r.inst == nil {
		r.inst = &state.Instance{Address: r.op.Subject(), UUID: r.copierUUID(), Host: r.op.To}
		if r.op.Volume != nil {
			r.inst = journal.LoneVolume(r.op)
		}
		defer func() { r.inst = nil }()
	}
	if slices.ContainsFunc(files, r.isReusable) {
		if err := r.commitUndoCause(ctx, r.undoing); err != nil {
			return err
		}
	}
	for _, f := range files {
		if err := r.transfers().Spend(ctx, f.Ref); err != nil {
			return err
		}
	}
	jobErr := r.endJobs(ctx, files)
	if jobErr != nil && !errors.Is(jobErr, hypervisor.ErrCopyEnding) {
		return jobErr
	}
	slices.SortStableFunc(files, func(a, b journal.File) int { return deletionRank(a) - deletionRank(b) })
	// The last try doesn't wait again for a pool that hangs.
	lastErr, hanging := cmp.Or(r.undoErr, r.oldSideErr), map[disk.Ref]error{}
	if lastErr != nil && isUnanswered(r.undeleted.error) {
		hanging[r.undeleted.pool] = r.undeleted.error
	}
	for _, f := range files {
		if lastErr != nil && slices.Contains(r.deleted, f.Ref) {
			continue
		}
		pool := f.Ref.Sibling("")
		err := cmp.Or(jobErr, hanging[pool])
		if err == nil {
			err = r.deleteWithCompanions(ctx, f)
		}
		switch {
		case err == nil:
		case ctx.Err() != nil, isAnyOf(err, ErrFrozen, ErrLost, ErrAhead, ErrForeign):
			return err
		case lastErr == nil:
			r.undeleted = deletionError{err, pool}
			return r.undeleted
		default:
			if isUnanswered(err) {
				hanging[pool] = err
			}
			if err := r.trashUndeleted(ctx, f, err); err != nil {
				return err
			}
		}
		r.deleted = append(r.deleted, f.Ref)
	}
	return nil
}

// isReusable reports whether a later run could go forward with a file: a complete copy, or the target of a mirror.
func (r *Runner) isReusable(f journal.File) bool {
	return f.Latest && (f.Stage >= journal.Filled || r.op.Action == state.MoveDisks)
}

func deletionRank(f journal.File) int {
	if disk.RoleOf(f.Ref.Name) == hypervisor.DiskConfig {
		return 0
	}
	return 1
}

// endJobs ends the block jobs that may be copying into files. They are all on one host.
func (r *Runner) endJobs(ctx context.Context, files []journal.File) error {
	i := slices.IndexFunc(files, func(f journal.File) bool { return f.Is(journal.JobTarget) })
	if i < 0 {
		return nil
	}
	return r.changeDomain(ctx, files[i].Ref.Host, func(h hypervisor.Host) error { return h.EndCopy(ctx, r.jobOwner()) })
}

// deleteWithCompanions is deleteEntry, and first deletes the label and the temporary files that go with the file.
func (r *Runner) deleteWithCompanions(ctx context.Context, f journal.File) error {
	if !f.Is(journal.Labelled | journal.Staged | journal.Layered | journal.Namesake) {
		return r.deleteEntry(ctx, f)
	}
	h, err := r.storageHostFor(ctx, f.Ref.Host, f.Ref.Pool)
	if err == nil && f.Is(journal.Labelled) && f.Stage >= journal.Filled {
		err = disk.DropLabels(ctx, h, f.Ref.Pool, f.Ref.Name)
	}
	if err == nil && f.Is(journal.Staged) {
		err = f.Ref.DropStage(ctx, h)
	}
	if err == nil && f.Is(journal.Layered) {
		err = r.deleteLayers(ctx, f.Ref)
	}
	switch {
	case err != nil:
		return err
	case f.Is(journal.Namesake):
		return r.deleteNamesake(ctx, f)
	case disk.IsInstant(f.Ref.Path()):
		return disk.Delete(ctx, h, f.Ref.Pool, f.Ref.Name)
	}
	return r.deleteEntry(ctx, f)
}

func isLayer(name string) bool { return strings.HasSuffix(name, ".layer") }

// deleteLayers deletes the temporary files that an earlier release was merging a file from, and named after that file.
// Only a listing tells their number.
func (r *Runner) deleteLayers(ctx context.Context, at disk.Ref) error {
	first := at.FileBeside("")
	h, err := r.storageHostFor(ctx, at.Host, first.Pool)
	if err != nil {
		return err
	}
	volumes, err := h.SelectVolumes(ctx, first.Pool, hypervisor.NamesOnly)
	for _, v := range volumes {
		if err == nil && strings.HasPrefix(v.Name, at.Name+".") && isLayer(v.Name) {
			err = r.deleteFile(ctx, first.Sibling(v.Name))
		}
	}
	return err
}

// trashUndeleted moves a file to the trash that can't be deleted, provided that its host says that the guest isn't
// using it.
func (r *Runner) trashUndeleted(ctx context.Context, f journal.File, cause error) error {
	if r.isFence(f.Ref) && r.undoErr != nil && (isUnanswered(cause) || errors.Is(cause, disk.ErrUnread)) {
		if exists, _ := r.fileExists(ctx, f.Ref); exists { // Its pool works, so a late migration could begin.
			return cause
		}
	}
	if err := r.guest().CheckFileUnused(ctx, f.Ref); err != nil {
		return err
	}
	return r.abandonFile(ctx, f, r.undoErr, "it can't be deleted now: "+cause.Error())
}

// abandonFile moves a file to the trash without a look at it. If the operation is being undone, it first commits the
// cause of that, because a later run must not go forward with the file.
func (r *Runner) abandonFile(ctx context.Context, f journal.File, undoCause error, why string) error {
	if err := r.commitUndoCause(ctx, undoCause); err != nil {
		return err
	}
	if !r.isProvenOurs(f) {
		r.warn(fmt.Sprintf("an incomplete %s may be left on %s: %s", f.Disk.Path, r.hostName(f.Ref.Host), why))
		return nil
	}
	return r.commitTrash(ctx, f.Ref, hypervisor.Volume{Format: f.Disk.Format, Bytes: f.Disk.Bytes}, why)
}

// isProvenOurs reports whether a file may go to the trash without a look at it.
func (r *Runner) isProvenOurs(f journal.File) bool {
	return !f.Is(journal.Namesake) || r.isCommitted(journal.FileStep(journal.StepMade, f.Of, f.Attempt)) &&
		!f.Disk.Borrowed && !r.isOthersFile(f.Disk)
}

// strandedDisks returns the files that an undone operation may have left on a dead host, for Outcome.Left. The record
// itself moves those to the trash that it knows as the new disks of an instance.
func (r *Runner) strandedDisks(host spec.Address) (left []state.Disk) {
	if r.op.Action == state.Create {
		// A new instance's disks are empty overlays until they are recorded. It is better tried on another host.
		recorded, err := r.recordedInstance()
		if err != nil || len(recorded.OwnDisks()) > 0 || r.op.Kind == "" && disk.AreFiles(r.pool()) {
			return nil
		}
	}
	if r.journal().HasRecordedReplacements() {
		return nil
	}
	isStranded := func(f journal.File) bool { return f.Ref.Host == host && r.isProvenOurs(f) }
	for _, f := range r.journal().FilesWhere(isStranded) {
		d := f.Disk
		d.Pool, d.Volume = state.Pool{}, state.Attached{}
		if f.Ref.Pool != r.pool() {
			d.Pool = f.Ref.RecordedPool()
		}
		left = append(left, d)
	}
	return left
}

// unusedCopies returns the copies that a move between pools leaves when its host dies, for Outcome.Left.
func (r *Runner) unusedCopies() (left []state.Disk) {
	for _, f := range r.journal().MovedFiles() {
		switch {
		case !f.HoldsData(), f.Latest && f.Stage == journal.Current, !f.Latest && f.Stage < journal.Offered:
		default:
			left = append(left, f.Disk)
		}
	}
	return left
}
