package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// restoreElsewhereSteps bring an instance of a fenced host back on another, with the disks of a backup or its
// replica. It keeps its UUID and addresses. Its old disks are not touched, and go to the trash. The move is committed
// before the guest starts, so an undo meets a disk that it has written to only if somebody has started it by hand.
func restoreElsewhereSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check that the source is fenced and the destination claimed. If the source answers, " +
			"check that the guest is off there.",
			Is: orMoved(canEvacuate), Do: doNothing},
		secondHostStep(),
		{Name: "disks", Does: "Upload and merge the files of the backup into disks under new names on the " +
			"destination. A failover merges the layers of the replica instead, and takes its bases. Create swap " +
			"and a config drive.",
			Is: orMoved(areDisksFetched), Do: advisingOtherPool(fetchDisksToDest), Undo: deleteRestoredFiles},
		giveTPMStep(),
		{Name: "define", Does: "Define the domain on the destination with the next generation.",
			Is: isDefinedAtDest, Do: defineAtDest, Undo: undefineRestored},
		giveFirmwareStep(),
		{Name: "source", Does: "If the source answers by now, undefine the domain there.",
			Is: orMoved(hasLeftFencedSource), Do: leaveFencedSource},
		{Name: state.StepMoved, Does: "Check once more that the source is fenced. The old disks go to the trash.",
			Do: checkFencedOrArrived, Committed: true, Final: true},
		{Name: "label", Does: "Label the new files of restored volumes.", Do: atDest(relabelVolumes), Tidies: true},
		{Name: "start", Does: "Verify leadership and start the guest, unless it should stay off. If it can't be " +
			"started, it stays there, stopped.",
			Is: isEvacuated, Do: startRestored},
	}
}

// orMoved wraps a step's check so that it also holds once the move is committed.
func orMoved(is func(context.Context, *Runner) (bool, error)) func(context.Context, *Runner) (bool, error) {
	return func(ctx context.Context, r *Runner) (bool, error) {
		if r.isCommitted(state.StepMoved) {
			return true, nil
		}
		return is(ctx, r)
	}
}

// atDest wraps work on an instance's own host so that it is done on the migration's destination, with the disks there.
func atDest(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		defer func(source *state.Instance) { r.inst = source }(r.inst)
		r.inst = new(r.migratedInstance())
		return do(ctx, r)
	}
}

// areDisksFetched reports whether the files of the latest attempt are complete and still exist.
func areDisksFetched(ctx context.Context, r *Runner) (bool, error) {
	if len(r.journal().Attempts()) == 0 || !r.isCommitted(journal.StepCopied+r.lastAttempt()) {
		return false, nil
	}
	return r.disksExist(ctx, r.op.To, r.journal().DestDisks())
}

func fetchDisksToDest(ctx context.Context, r *Runner) error {
	if err := r.checkKeptFilesAtDest(ctx); err != nil {
		return err
	}
	// The destination would edit a definition of an adopted guest that it still has.
	if err := r.removeDomain(ctx, r.op.To, r.inst.Generation+1); err != nil {
		return err
	}
	var chain []*state.Backup
	loaded, err := r.findLoaded(ctx)
	if err == nil && len(loaded) == 0 {
		err = deleteDestFiles(ctx, r)
	}
	if err == nil {
		chain, err = r.findRestoredData(ctx)
	}
	if err == nil && len(loaded) == 0 {
		err = r.beginAttempt(ctx)
	}
	if err != nil {
		return err
	}
	for i, to := range r.journal().DestDisks() {
		if !r.journal().IsCopied(to) {
			continue
		}
		if err := r.makeDestDisk(ctx, chain, i, to); err != nil {
			return err
		}
		if err := r.takeFingerprint(ctx, r.refOf(r.op.To, to)); err != nil {
			return err
		}
	}
	if err := r.commitFingerprints(ctx); err != nil {
		return err
	}
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

// findRestoredData returns the chain of the backup to restore. A failover has none, and takes the replica's bases.
func (r *Runner) findRestoredData(ctx context.Context) ([]*state.Backup, error) {
	if r.op.OntoReplica {
		return nil, r.takeBases(ctx)
	}
	return r.restoredChain()
}

// checkKeptFilesAtDest fails if the destination lacks a file that the restore doesn't make, such as an ISO file.
func (r *Runner) checkKeptFilesAtDest(ctx context.Context) error {
	for _, d := range r.inst.Disks {
		if r.journal().IsCopied(d) || d.Path == "" {
			continue
		}
		has, err := r.fileExists(ctx, r.refOf(r.op.To, d))
		if err != nil {
			return err
		}
		if !has {
			return fmt.Errorf("%s lacks %s, which %s uses and no backup has: put that file on the other hosts",
				r.hostName(r.op.To), d.Path, r.inst.Address)
		}
	}
	return nil
}

// makeDestDisk makes the file of disk i, unless that is a base: from the backup if the plan says so, and else empty.
func (r *Runner) makeDestDisk(ctx context.Context, chain []*state.Backup, i int, to state.Disk) error {
	at := r.refOf(r.op.To, to)
	if r.journal().IsOnBase(i) {
		return nil
	}
	var saved []state.BackupDisk
	if chain != nil {
		saved = chain[0].Disks
	}
	for _, from := range saved {
		if into, ok := r.op.Backup.Into[from.Name]; ok && into == i {
			return atDest(func(ctx context.Context, r *Runner) error {
				one := state.Replacement{From: from, To: state.NamedDisk{Disk: to}}
				if err := r.restoreDisk(ctx, chain, one, at); err != nil {
					return fmt.Errorf("%s: %w", from.Name, err)
				}
				return nil
			})(ctx, r)
		}
	}
	if to.Role == string(hypervisor.DiskConfig) {
		return r.writeDestConfigDrive(ctx, to)
	}
	return r.createDisk(ctx, at, to.Format, to.Bytes, Image{})
}

// startRestored starts the guest at the destination, where it now belongs. A refusal ends the operation, because an
// open one would block all other work on the instance.
func startRestored(ctx context.Context, r *Runner) error {
	err := startEvacuated(ctx, r)
	if err == nil || isUnanswered(err) || errors.Is(err, ErrLost) || ctx.Err() != nil {
		return err
	}
	r.startErr = err
	return nil
}
