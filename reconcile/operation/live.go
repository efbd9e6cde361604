package operation

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// liveSteps migrate a running guest peer to peer, so that the migration survives a crash of the controller. The
// hypervisor copies each disk of a local pool into a file that is created beforehand.
func liveSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check both hosts' claims and read the domain on both.",
			Record: settleOnDest, Is: canMigrate, Do: doNothing},
		separateStorageStep(),
		sameStorageStep(),
		checkFoundStep(),
		routeStep(),
		{Name: "prepare", Does: "For the local disks, provide the backing image, the config drive and other " +
			"read-only files at the destination, and create empty files there for the rest.",
			Record: lookForDestDefinition, Is: isDestPrepared, Do: prepareDest, Undo: deleteDestFiles},
		setDestFiltersStep(),
		autostartStep(),
		{Name: "migrate", Does: "Migrate the guest with the next generation in its stamp, and poll both hosts until " +
			"the outcome is known.",
			Do: migrateLive, Undo: undoLiveMigration},
		{Name: state.StepMoved,
			Does: "Verify that the domain is on the destination and gone from the source.",
			Do:   verifyArrival, Committed: true, Final: true},
		{Name: "clean", Does: "Delete the source's local disks. Volumes, and the disks of a guest that is " +
			"adopted or has no config drive, go to the trash.",
			Do: cleanSource},
		deleteSourceFirmwareStep(),
		deleteSourceFiltersStep(),
	}
}

// canMigrate fails unless both hosts are ours, the instance is recorded at the source, and the destination's pool is
// usable.
func canMigrate(ctx context.Context, r *Runner) (bool, error) {
	if r.op.From != r.inst.Host {
		return false, fmt.Errorf("%w: %s is on %s, not on %s", ErrInvalid, r.inst.Address, r.hostName(r.inst.Host),
			r.hostName(r.op.From))
	}
	if _, err := r.claimedHost(ctx, r.op.From); err != nil && !r.isGivenUp(r.op.From) {
		return false, fmt.Errorf("%w: %w", ErrInvalid, err) // No other destination will help.
	}
	source, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if source == nil && r.isLostAtSource(ctx) {
		return false, r.lostDomainError(r.op.From)
	}
	there := r.inst.Rehomed(r.op.Kind, r.op.Pool)
	if _, err := r.storageHostFor(ctx, r.op.To, disk.HostPool(there.Pool)); err != nil {
		return false, err
	}
	if err := r.openRawPools(ctx, r.op.To, r.inst); err != nil {
		return false, err
	}
	_, err = r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	return err == nil, err
}

// isDestPrepared reports whether no files need to be created at the destination: the storage is shared, or the guest is
// migrating or may have arrived, even if it has stopped since. A guest that was restarted at the source by hand is
// migrated again.
func isDestPrepared(ctx context.Context, r *Runner) (bool, error) {
	if !r.needsDestFiles() || r.isCommitted("moved") {
		return true, nil
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d != nil && d.Power.Active() {
		return err == nil, err
	}
	s, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	mayHaveArrived := r.isCommitted(journal.StepLanded) || d != nil && d.Stamp.Generation == r.inst.Generation+1
	return err == nil && (s == nil || s.Migrating || mayHaveArrived && !s.Power.Active()), err
}

// lookForDestDefinition calls noteDestDefinition before the files of an earlier attempt may be retired.
func lookForDestDefinition(ctx context.Context, r *Runner) error {
	if len(r.journal().Attempts()) == 0 || r.isCommitted(state.StepMoved) {
		return nil
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil || d == nil {
		return err
	}
	return r.noteDestDefinition(ctx, endStateOf(*d), d.Stamp.Generation)
}

func prepareDest(ctx context.Context, r *Runner) error {
	flattens, err := r.flattens(ctx)
	if err == nil && !flattens {
		err = r.prepareBacking(ctx)
	}
	if err != nil {
		return err
	}
	return r.createDestFiles(ctx, func(i int, to state.Disk) error {
		from := r.inst.Disks[i]
		if from.Role == string(hypervisor.DiskConfig) {
			return r.copyToDest(ctx, i, r.refOf(r.op.To, to))
		}
		v, err := r.access().DescribeDisk(ctx, r.refOf(r.op.From, from), from)
		if err != nil {
			return err
		}
		return r.createCopy(ctx, i, r.refOf(r.op.To, to), v)
	})
}

// deleteDestFiles deletes the files created at the destination, unless the domain is there. Files that an older
// novaplan created are kept: they have the source's names, and might be the source's files.
func deleteDestFiles(ctx context.Context, r *Runner) error {
	if len(r.journal().Attempts()) == 0 {
		return nil
	}
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if errors.Is(err, ErrForeign) {
		return nil
	}
	if err != nil {
		return err
	}
	if d != nil {
		return fmt.Errorf("%w: %s is still on %s", ErrFrozen, d.Name, r.hostName(r.op.To))
	}
	return r.deleteAttempts(ctx, 0)
}

// migrateLive acts on the verdict for both ends until the guest has arrived or is known to stay.
func migrateLive(ctx context.Context, r *Runner) error {
	if r.isCommitted("moved") {
		return nil
	}
	var failed error
	for tries := 0; ; {
		verdict, err := r.awaitVerdict(ctx)
		if err != nil {
			return err
		}
		switch verdict {
		case Arrived:
			return nil
		case Proceed:
			if failed != nil && (!isUnanswered(failed) && !r.slowsWritesAfter(failed) || tries >= 2) {
				return asDefinite(failed)
			}
			if r.isAborted() {
				return ErrAborted
			}
			if r.slowsWritesAfter(failed) {
				// QEMU skips unallocated clusters, so the files of the first try would keep what the guest has zeroed
				// since. An error is definite, because a repeat of this step would use unfinished files.
				if err := prepareDest(ctx, r); err != nil {
					return asDefinite(err)
				}
			}
			tries++
			failed = r.sendMigration(ctx, failed)
		case ResumeSource:
			failed = errors.Join(failed, errors.New("the migration stopped half-way"))
			err = r.changeDomain(ctx, r.op.From, r.resumeCall(ctx))
		case ResumeDest:
			err = r.changeDomain(ctx, r.op.To, r.resumeCall(ctx))
		case Undo:
			if r.isSuspendedOn(ctx, r.op.From, r.inst.Generation) {
				return r.suspendedError()
			}
			if failed == nil {
				failed = fmt.Errorf("%s is off at %s: it can't move live", r.inst.Address, r.hostName(r.op.From))
			}
			return asDefinite(failed)
		default:
			return fmt.Errorf("%w: verdict %q", ErrFrozen, verdict)
		}
		if err != nil {
			return err
		}
	}
}

// asDefinite turns the error of an unanswered call into an ordinary failure, which is not retried. Callers use it when
// the hosts have answered since, or when a retry would be unsafe.
func asDefinite(err error) error {
	if isUnanswered(err) {
		return errors.New(err.Error())
	}
	return err
}

func (r *Runner) resumeCall(ctx context.Context) func(hypervisor.Host) error {
	return func(h hypervisor.Host) error { return h.ResumeDomain(ctx, r.inst.UUID) }
}

// sendMigration starts one migration and waits for its result. An abort is passed on to the hypervisor. before is the
// error of the previous try, if any.
func (r *Runner) sendMigration(ctx context.Context, before error) error {
	if err := r.checkMayRunOn(r.op.To); err != nil {
		return err
	}
	if err := r.ensureRoute(ctx); err != nil {
		return err
	}
	if err := r.firmware().FenceDest(ctx); err != nil {
		return err
	}
	media, err := r.bringMedia(ctx)
	if err != nil {
		return err
	}
	if r.inst.NeedsCopy() && len(r.journal().Attempts()) > 0 {
		if err := r.commitOnce(ctx, journal.StepSent+r.lastAttempt()); err != nil {
			return err
		}
	}
	if r.isAborted() { // The hypervisor would ignore an abort that precedes the migration.
		return ErrAborted
	}
	req, err := r.migrateRequest()
	if err == nil {
		req.Flatten, err = r.flattens(ctx)
	}
	if err != nil {
		return err
	}
	req.Media, req.SynchronousWrites = media, r.slowsWritesAfter(before)
	if req.SynchronousWrites {
		r.warn(errDisksOutrun.Error() + ": the migration begins again, and each write waits for the destination")
	}
	h, err := r.claimedHost(ctx, r.op.From)
	if err != nil {
		return err
	}
	if err := r.base.CheckLeader(); err != nil {
		return err
	}
	s := r.newStallDetector()
	done := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() { r.watchMigration(ctx, h, s, done) })
	defer func() { close(done); watch.Wait() }() // A call of the watcher must not hit the next migration.
	err = h.Migrate(ctx, r.inst.UUID, req, func(job hypervisor.JobProgress) { r.noteMigration(s, job) })
	if err != nil {
		r.env.ForgetRoute(r.op.From, r.op.To)
	}
	if r.isAborted() && errors.Is(err, hypervisor.ErrRefused) { // The peer's hangup may replace libvirt's own error.
		return fmt.Errorf("%w (%v)", ErrAborted, err)
	}
	if req.SynchronousWrites && (errors.Is(err, hypervisor.ErrUnsupported) || errors.Is(err, hypervisor.ErrRefused)) {
		return fmt.Errorf("%w; and then: %v", before, err)
	}
	return r.explainTimeout(s, err)
}

// noteMigration passes on the figures of a migration. Users see the memory as remaining from the start.
func (r *Runner) noteMigration(s *stallDetector, job hypervisor.JobProgress) {
	s.update(job)
	if job.Phase == hypervisor.CopyingDisks {
		job.BytesTotal += r.inst.Size.MemoryMiB * mib
		job.BytesRemaining += r.inst.Size.MemoryMiB * mib
	}
	r.reporter().ReportBytes("migrating", job)
}

// slowsWritesAfter reports whether a migration that has failed in this way is repeated with synchronous writes. They
// slow the guest for as long as its disks are copied, so they are never the first choice.
func (r *Runner) slowsWritesAfter(failed error) bool {
	return errors.Is(failed, errDisksOutrun) && !r.desired.Spec.Migration.NoAutoConverge
}

// watchMigration forwards an abort to the hypervisor and enforces the migration's timeout, until done is closed.
func (r *Runner) watchMigration(ctx context.Context, h hypervisor.Host, s *stallDetector, done <-chan struct{}) {
	tick := time.NewTicker(s.checkInterval())
	defer tick.Stop()
	aborted := r.aborted
	for {
		select {
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-aborted:
			aborted = nil
			r.abortWatched(ctx, h, s)
		case <-tick.C:
			r.enforceTimeout(ctx, h, s)
		}
	}
}

func (r *Runner) migrateRequest() (hypervisor.MigrateRequest, error) {
	target, err := r.env.Hosts.Target(r.op.To)
	if err != nil {
		return hypervisor.MigrateRequest{}, err
	}
	moved := r.migratedInstance()
	stamp, err := r.stamp(&moved)
	if err != nil {
		return hypervisor.MigrateRequest{}, err
	}
	nics, err := r.changedNICs()
	if err != nil {
		return hypervisor.MigrateRequest{}, err
	}
	limits := r.desired.Spec.Migration
	req := hypervisor.MigrateRequest{
		Dest: target, Stamp: stamp, NICs: nics, Renames: r.destRenames(),
		BandwidthMiBps: limits.BandwidthMiBps, MaxDowntimeMs: limits.MaxDowntimeMs,
		NoAutoConverge: limits.NoAutoConverge, PostCopy: r.allowsPostCopy(),
		Address: r.route.Address, Via: r.route.Via, Encrypted: r.route.Encrypted,
		Pinning: r.destPinning(&moved), KeptMarks: backup.LiveMarks(r.env.Record.State(), r.inst),
	}
	if replica := r.env.Record.State().ReplicaOf(r.inst); replica != nil && replica.Copy != nil && !r.op.OntoReplica {
		req.KeptMarks = append(req.KeptMarks, replica.Copy.Mark)
	}
	if r.inst.LeavesNova(r.op.Kind) {
		req.Name = moved.Domain
	}
	for i, d := range r.inst.Disks {
		req.SharedStorage = req.SharedStorage || r.inst.PoolOf(d).Shared
		if r.journal().IsCopied(d) && d.Role != string(hypervisor.DiskConfig) {
			from, _ := r.journal().MigratedPaths(i)
			req.CopyDisks = append(req.CopyDisks, from)
		}
	}
	return req, nil
}

// changedNICs returns the NICs as they are plugged at the destination. For an adopted guest it returns nil if that is
// as at the source, so that its interfaces stay as its owner wrote them.
func (r *Runner) changedNICs() ([]hypervisor.NIC, error) {
	there, err := r.nics(r.inst, r.op.To)
	if err != nil || r.inst.Found == nil || r.inst.Found.Nova {
		return there, err
	}
	if here, err := r.nics(r.inst, r.op.From); err == nil && reflect.DeepEqual(here, there) {
		return nil, nil
	}
	return there, nil
}

// migratedInstance returns the instance as it will be recorded after the migration.
func (r *Runner) migratedInstance() state.Instance {
	moved := *r.env.Record.State().Restored(r.inst, r.op.Backup)
	moved.Host, moved.Kept = r.op.To, r.inst.KeptAfter(&r.op, r.op.Started)
	moved.SetAssignments(r.op.Assignment, r.op.KeptAssignment)
	moved.Generation++
	moved.Disks = r.journal().DestDisks()
	r.env.Record.State().TakeOverAutostart(&r.op, &moved)
	moved.LeaveNova(&r.op)
	return moved
}

// undoLiveMigration makes sure that the guest is at the source, and removes its domain at the destination.
func undoLiveMigration(ctx context.Context, r *Runner) error {
	if r.isLostAtSource(ctx) {
		return nil
	}
	verdict, err := r.awaitVerdict(ctx)
	if err != nil {
		return err
	}
	switch verdict {
	case ResumeSource:
		if err := r.changeDomain(ctx, r.op.From, r.resumeCall(ctx)); err != nil {
			return err
		}
	case Proceed, Undo:
	case Arrived:
		return errArrived
	default:
		return fmt.Errorf("%w: undoing finds it %s", ErrFrozen, verdict)
	}
	if err := r.removeDomain(ctx, r.op.To, r.inst.Generation+1); err != nil {
		return err
	}
	r.deleteFirmware(ctx, r.op.To, r.op.From, r.inst.Generation)
	return nil
}

// isLostAtSource is Sides.isLostAtSource for a guest with local disks. Any other may be on a third host.
func (r *Runner) isLostAtSource(ctx context.Context) bool {
	return r.inst.NeedsCopy() && r.observeMigration(ctx).isLostAtSource()
}

// isLostAtDest is like isLostAtSource for a guest that has moved. Its migration is finished without a domain.
func (r *Runner) isLostAtDest(ctx context.Context) (bool, error) {
	if !r.inst.NeedsCopy() || !r.isCommitted(state.StepMoved) {
		return false, nil
	}
	s := r.observeMigration(ctx)
	return s.New.Domain == newest.Absent && (s.Old.Domain == newest.Absent || r.isGivenUp(r.op.From)), s.err()
}

// lostDomainError says on which host a migration leaves the disks of a guest without a domain.
func (r *Runner) lostDomainError(host spec.Address) error {
	return fmt.Errorf("%w: %s has no domain of %s; its disks stay there, and `novaplan apply` restores the domain",
		ErrInvalid, r.hostName(host), r.inst.Address)
}

// verifyArrival verifies that the guest is only at the destination. It removes a definition that the source kept, from
// which the guest could be started a second time.
func verifyArrival(ctx context.Context, r *Runner) error {
	d, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if err != nil {
		return err
	}
	if d == nil || d.Stamp.Generation != r.inst.Generation+1 {
		return fmt.Errorf("%w: %s is not on %s after its migration", ErrFrozen, r.inst.Address, r.hostName(r.op.To))
	}
	if mutant.RebootAfterMove {
		r.plantReboot(ctx, r.op.To)
	}
	if uses, err := r.usesThroughOverlays(ctx, r.op.To, d, r.usesDestDisks); err != nil {
		return err
	} else if !uses {
		return fmt.Errorf("%w: %s is on %s with other disks than were made for it",
			ErrFrozen, r.inst.Address, r.hostName(r.op.To))
	}
	source, err := r.findDomain(ctx, r.op.From, r.inst.Generation)
	if err != nil || source == nil {
		return err
	}
	if source.Power.Active() {
		return fmt.Errorf("%w: %s is %s on %s after its migration to %s", ErrFrozen, r.inst.Address, source.Power,
			r.hostName(r.op.From), r.hostName(r.op.To))
	}
	return r.undefineDomain(ctx, r.op.From)
}

// cleanSource deletes the source's disks once all disks were seen at the destination. It also deletes the files that
// earlier attempts left at the destination.
func cleanSource(ctx context.Context, r *Runner) error {
	if !r.needsDestFiles() {
		return nil
	}
	if err := settleOnDest(ctx, r); err != nil {
		return err
	}
	if err := r.repairConfigDrive(ctx); err != nil {
		return err
	}
	there, err := r.disksExist(ctx, r.op.To, r.journal().DestDisks())
	if err != nil {
		return err
	}
	if !there {
		return fmt.Errorf("%w: disks of %s are missing on %s; those on %s are kept", ErrFrozen, r.inst.Address,
			r.hostName(r.op.To), r.hostName(r.op.From))
	}
	if err := r.checkNoLateDeletion(); err != nil {
		return err
	}
	if err := r.deleteAttempts(ctx, 1); err != nil {
		return err
	}
	for i, to := range r.journal().DestDisks() {
		from := r.inst.Disks[i]
		if from.IsVolume() && r.journal().IsCopied(from) {
			if err := r.moveLabel(ctx, r.refOf(r.op.From, from), r.op.To, to); err != nil {
				return err
			}
		}
	}
	return deleteOldFiles(ctx, r)
}
