package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// A guest can still get a disk that its migration has given up: a late migration arrives on the file, or an operator
// keeps it with resolve. So a migration commits each deletion of a disk before it sends the call. Until the call is
// answered the file is doomed, which means that it may vanish at any time.

// maxDeletionSteps limits the steps about a file whose deletion is refused again and again. The file then stays doomed.
const maxDeletionSteps = 16

// sendDeletion calls send, which deletes the file. A disk of a migration is first marked as doomed.
func (r *Runner) sendDeletion(ctx context.Context, at disk.Ref, send func() error) error {
	if !r.isMigratedDisk(at) || r.journal().MayBeDeleted(at) { // The answer to this call says nothing about an earlier one.
		return send()
	}
	if err := r.commitStep(ctx, r.journal().DeletingStep(at)); err != nil {
		return err
	}
	err := send()
	isGoneForGood := err == nil && at.Host != r.op.To // At the destination, libvirt may create the file again.
	if isGoneForGood || isUnanswered(err) || ctx.Err() != nil || len(r.journal().DeletionSteps(at)) > maxDeletionSteps {
		return err
	}
	if commitErr := r.clearDoom(ctx, at); commitErr != nil {
		return errors.Join(commitErr, err)
	}
	return err
}

// clearDoom notes that no deletion of the file is under way any more.
func (r *Runner) clearDoom(ctx context.Context, at disk.Ref) error {
	if !r.journal().MayBeDeleted(at) {
		return nil
	}
	return r.commitOnce(ctx, r.journal().DeletionAnsweredStep(at))
}

// isMigratedDisk reports whether a file is the original or a copy of a disk that the guest of a migration writes to.
func (r *Runner) isMigratedDisk(at disk.Ref) bool {
	if r.op.Action != state.Migrate {
		return false
	}
	f, made := r.journal().EntryOf(at)
	isOriginal := slices.ContainsFunc(r.inst.Disks, func(d state.Disk) bool { return d.Path == at.Path() })
	return f.HoldsData() && (made && f.Of >= 0 || isOriginal)
}

// checkNoLateArrival fails if a late migration could still put the guest on a doomed file. Such a file must not go to
// the trash: the operation would end, and nothing would remember the deletion when the guest arrives.
func (r *Runner) checkNoLateArrival(ctx context.Context, at disk.Ref) error {
	if r.op.Kind != state.Live || at.Host != r.op.To || r.isCommitted(state.StepMoved) || !r.journal().MayBeDeleted(at) {
		return nil
	}
	doomed, _ := r.journal().EntryOf(at)
	for _, f := range r.journal().FilesWhere(func(f journal.File) bool {
		return f.Ref == at || f.Attempt == doomed.Attempt && r.isFence(f.Ref)
	}) {
		// No migration begins in a pool that the host reports as unusable either. A read without an answer proves nothing.
		exists, err := r.fileExists(ctx, f.Ref)
		if !exists && (!isUnanswered(err) || errors.As(err, new(*hypervisor.PoolError))) {
			return nil
		}
	}
	return fmt.Errorf("%s has not answered the deletion of %s, on which a late migration could still arrive",
		r.hostName(at.Host), at.Path())
}

// checkNoLateDeletion freezes a guest that has arrived on a doomed file.
func (r *Runner) checkNoLateDeletion() error {
	for _, at := range r.copiedRefs(r.op.To, r.journal().DestDisks()) {
		if r.journal().MayBeDeleted(at) {
			return fmt.Errorf("%w: %s arrived on %s late, and an unanswered deletion may still hit %s; its files on %s "+
				"are kept, and only a restart of libvirt on %[3]s is sure to end that call",
				ErrFrozen, r.inst.Address, r.hostName(r.op.To), at.Path(), r.hostName(r.op.From))
		}
	}
	return nil
}
