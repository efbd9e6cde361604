package operation

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// moveDisksSteps move an instance's own disks, or one volume, to another pool. A volume that no instance has may also
// go to another host. Until the step "decided" the guest has only ever used the old files. From then on the domain says
// which file of a disk is current, and the move is finished rather than undone.
func moveDisksSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, or that no domain uses a detached volume, and that the pool " +
			"has room.", Is: isDecided, Do: checkDiskMove},
		{Name: "copy", Does: "Copy each disk into a new file, merged with its backing files. A running guest's " +
			"writes go to both files from then on.", Is: isDecided, Do: copyToPool, Undo: deletePoolCopies},
		{Name: stepDecided, Does: "Record that the copies are complete.", Do: doNothing, Committed: true, Final: true},
		{Name: "switch", Does: "Make the guest and its definition use each copy. One that has fallen behind is " +
			"made again.", Do: switchToCopies},
		{Name: "stamp", Does: "Write the new disks into the stamp.", Do: stampMovedDisks},
		{Name: "clean", Does: "Move a volume's label, and delete the old config drive and unfinished copies. The old " +
			"disks go to the trash, with copies that the guest may have used.", Do: cleanOldPool, Tidies: true},
	}
}

const stepDecided = "decided"

func isDecided(_ context.Context, r *Runner) (bool, error) { return r.isCommitted(stepDecided), nil }

// movedDomain returns the domain whose disks move. For a volume without an instance it is off and has no disks.
func (r *Runner) movedDomain(ctx context.Context) (*hypervisor.Domain, error) {
	if r.op.Instance == "" {
		return &hypervisor.Domain{Power: hypervisor.PowerOff}, nil
	}
	d, err := r.requireClaimedDomain(ctx)
	if err == nil && d.Power == hypervisor.PowerSaved {
		err = r.suspendedError()
	}
	return d, err
}

func checkDiskMove(ctx context.Context, r *Runner) error {
	d, err := r.movedDomain(ctx)
	if err != nil {
		return err
	}
	if r.op.Instance == "" {
		if err := checkVolumeUnused(ctx, r); err != nil {
			return err
		}
	}
	var disks []state.Disk
	for _, i := range r.journal().MovingDisks() {
		if r.journal().LatestCopy(i).Token == "" {
			disks = append(disks, r.inst.Disks[i])
		}
	}
	to := disk.Ref{Host: cmp.Or(r.op.To, r.inst.Host), Pool: disk.HostPool(r.op.Pool)}
	return r.checkRoomToMove(ctx, to, disks, d.Power)
}

func copyToPool(ctx context.Context, r *Runner) error {
	for _, i := range r.journal().MovingDisks() {
		d, err := r.movedDomain(ctx)
		if err == nil {
			err = r.bringCopyInStep(ctx, i, d.Power.Active())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bringCopyInStep makes the latest copy of disk i equal to the disk, or begins a new one. A copy of a stopped guest's
// disk is trusted only while the disk is unwritten, because somebody may start the guest.
func (r *Runner) bringCopyInStep(ctx context.Context, i int, active bool) error {
	c, old := r.journal().LatestCopy(i), r.inst.Disks[i]
	if r.isGivenUp(r.inst.Host) { // The copy was seen to be complete, and no guest has the volume.
		return nil
	}
	stays, err := r.isOfferedCopyThere(ctx, c)
	if err != nil {
		return err
	}
	if !active && (stays || r.begun[journal.StepCopied+c.Token]) || r.isLoneCopyComplete(ctx, c) {
		if outdated, err := r.isCopyOutdated(ctx, i, c); err != nil || !outdated {
			return err
		}
	}
	v, err := r.access().DescribeDisk(ctx, r.refOf(r.inst.Host, old), old)
	if err != nil {
		return err
	}
	if !active || !c.Mirrored || !r.isCommitted(journal.FileStep(journal.StepMade, i, c.Token)) || r.mayHaveUsed(c) {
		if c.TakesWrites() && r.mayHaveUsed(c) {
			r.warn(fmt.Sprintf("%s was started on %s again, and may have written to %s before, which goes to the trash",
				r.inst.Address, old.Path, c.Path))
		}
		if c, err = r.beginPoolCopy(ctx, i, active); err != nil {
			return err
		}
	}
	if active {
		return r.mirror(ctx, i, c, v)
	}
	to := transfer.Request{To: r.journal().CopyRef(c), Format: c.Format, Exact: true}
	if err = r.copyStoppedDisk(ctx, r.inst.Host, old, to); err == nil {
		err = r.commitFingerprintsOf(ctx, c.Token)
	}
	r.begun[journal.StepCopied+c.Token] = err == nil
	return err
}

// isOfferedCopyThere reports whether a stopped guest's copy exists that its host may have been told to use. That call
// may still arrive, so a further copy would give the guest a third file to write to.
func (r *Runner) isOfferedCopyThere(ctx context.Context, c journal.PoolCopy) (bool, error) {
	if r.op.Instance == "" || !r.mayHaveUsed(c) || !r.journal().HasFingerprint(c) {
		return false, nil
	}
	return r.fileExists(ctx, r.journal().CopyRef(c))
}

// isCopyOutdated reports whether disk i is known to have been written since c was made. A mirror has no fingerprint,
// and neither has a copy that an older version made.
func (r *Runner) isCopyOutdated(ctx context.Context, i int, c journal.PoolCopy) (bool, error) {
	if c.Role == string(hypervisor.DiskConfig) || !r.journal().HasFingerprint(c) {
		return false, nil
	}
	unwritten, err := r.areUnwritten(ctx, c.Token, r.refOf(r.inst.Host, r.inst.Disks[i]))
	return err == nil && !unwritten, err
}

// isLoneCopyComplete reports whether a detached volume that has left its host has a complete copy on the other.
func (r *Runner) isLoneCopyComplete(ctx context.Context, c journal.PoolCopy) bool {
	if !r.hasLeftSource() || !r.journal().HasFingerprint(c) && !r.mayHaveUsed(c) {
		return false
	}
	exists, err := r.fileExists(ctx, r.journal().CopyRef(c))
	return err == nil && exists
}

// beginPoolCopy commits the name of a new copy of disk i. It first frees the room of those that the host was never told
// to use.
func (r *Runner) beginPoolCopy(ctx context.Context, i int, mirrored bool) (journal.PoolCopy, error) {
	unused := r.journal().FilesWhere(func(f journal.File) bool { return f.Of == i && f.Stage < journal.Offered })
	if err := r.retire(ctx, unused); err != nil {
		return journal.PoolCopy{}, err
	}
	prefix := journal.StepCopy
	if mirrored {
		prefix = journal.StepMirror
	}
	err := r.commitStep(ctx, journal.FileStep(prefix, i, hostwork.NewToken()))
	return r.journal().LatestCopy(i), err
}

func (r *Runner) mirror(ctx context.Context, i int, c journal.PoolCopy, like hypervisor.Volume) error {
	if made := journal.FileStep(journal.StepMade, i, c.Token); !r.isCommitted(made) {
		if !disk.AreFiles(r.refOf(r.inst.Host, r.inst.Disks[i]).Pool, r.journal().CopyRef(c).Pool) {
			like.Format, like.Bytes = c.Format, (like.Bytes+511)&^511
		}
		if err := r.createLike(ctx, r.journal().CopyRef(c), like); err != nil {
			return err
		}
		if err := r.commitStep(ctx, made); err != nil {
			return err
		}
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	return h.MirrorDisk(ctx, r.inst.UUID, r.mirrorOf(i, c), func(now hypervisor.JobProgress) {
		r.reporter().ReportBytes("copying "+like.Name, now)
	})
}

func (r *Runner) mirrorOf(i int, c journal.PoolCopy) hypervisor.Mirror {
	return hypervisor.Mirror{From: r.inst.Disks[i].Path, To: c.Path, Format: c.Format}
}

func deletePoolCopies(ctx context.Context, r *Runner) error {
	if r.isCommitted(stepDecided) {
		return fmt.Errorf("%w: %s may be using the copies of its disks", ErrFrozen, r.inst.Address)
	}
	return retireFiles(ctx, r)
}
