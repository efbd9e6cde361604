package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

// A move commits these steps. The first two are followed by a disk's position and a token, the others by the token.
const (
	stepMirrorPrefix    = "mirror "    // a file may exist that the running guest's disk is mirrored into
	stepCopyPrefix      = "copy "      // a file may exist that the disk is copied into while nothing uses it
	stepSwitchingPrefix = "switching " // the file is complete, and the host may have been told to use it
	stepSwitchedPrefix  = "switched "  // the file is the disk
)

func isDecided(_ context.Context, r *Runner) (bool, error) { return r.isCommitted(stepDecided), nil }

// loneVolume returns a volume that no instance has as the only disk of a made-up one.
func loneVolume(op state.Operation) *state.Instance {
	v := op.Volume
	return &state.Instance{
		Address: v.Address, UUID: v.UUID, Host: op.From, Pool: v.Pool, Disks: []state.Disk{v.DiskFor(nil)},
	}
}

// movingDisks returns the positions of the disks to move. The root disk is last, so that the instance counts as being
// in the old pool until all of it has left.
func (j *Journal) movingDisks() []int {
	if j.op.Volume == nil {
		at := j.inst.DisksOutside(j.op.Pool)
		slices.Reverse(at)
		return at
	}
	return []int{slices.IndexFunc(j.inst.Disks, func(d state.Disk) bool { return d.Volume.UUID == j.op.Volume.UUID })}
}

// poolCopy is a file in the new pool that a disk is copied into.
type poolCopy struct {
	state.Disk
	token    string
	mirrored bool
}

// poolCopies returns the copies of disk i, oldest first.
func (j *Journal) poolCopies(i int) (copies []poolCopy) {
	for _, token := range j.stepsWith(fileStep(stepMirrorPrefix, i, ""), fileStep(stepCopyPrefix, i, "")) {
		c := poolCopy{j.inst.Disks[i], token, j.isCommitted(fileStep(stepMirrorPrefix, i, token))}
		from, to, name := j.inst.PoolOf(c.Disk), j.op.Pool.PoolFor(c.Disk), j.newName(i, token)
		c.Format = state.FormatAfterMove(c.Disk, from, to)
		if !from.Traits().Files || !to.Traits().Files {
			name = disk.WithFormat(name, c.Format)
		}
		c.Path = disk.At(j.inst.Host, to, name).Path()
		if c.IsVolume() {
			c.Volume.Pool = to
		} else {
			c.Pool = to
		}
		copies = append(copies, c)
	}
	return copies
}

// latestCopy returns the last of poolCopies, or the zero poolCopy.
func (j *Journal) latestCopy(i int) poolCopy {
	if copies := j.poolCopies(i); len(copies) > 0 {
		return copies[len(copies)-1]
	}
	return poolCopy{}
}

func (j *Journal) copyRef(c poolCopy) disk.Ref { return j.refOf(cmp.Or(j.op.To, j.inst.Host), c.Disk) }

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
	for _, i := range r.movingDisks() {
		if r.latestCopy(i).token == "" {
			disks = append(disks, r.inst.Disks[i])
		}
	}
	to := disk.Ref{Host: cmp.Or(r.op.To, r.inst.Host), Pool: disk.HostPool(r.op.Pool)}
	return r.checkRoomToMove(ctx, to, disks, d.Power)
}

func copyToPool(ctx context.Context, r *Runner) error {
	for _, i := range r.movingDisks() {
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
// disk is trusted only by the run that made it, and only while the disk is unwritten: somebody may start the guest.
func (r *Runner) bringCopyInStep(ctx context.Context, i int, active bool) error {
	c, old := r.latestCopy(i), r.inst.Disks[i]
	if r.isGivenUp(r.inst.Host) { // The copy was seen to be complete, and no guest has the volume.
		return nil
	}
	if !active && r.begun[stepCopiedPrefix+c.token] || r.isLoneCopyComplete(ctx, c) {
		if outdated, err := r.isCopyOutdated(ctx, i, c); err != nil || !outdated {
			return err
		}
	}
	from := r.refOf(r.inst.Host, old)
	v, err := r.describeDisk(ctx, from, old)
	if err != nil {
		return err
	}
	if !active || !c.mirrored || !r.isCommitted(fileStep(stepMadePrefix, i, c.token)) || r.mayHaveUsed(c) {
		if c.takesWrites() && r.mayHaveUsed(c) {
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
	if err = r.copyStoppedDisk(ctx, old, r.copyRef(c), v); err == nil {
		err = r.commitFingerprintsOf(ctx, c.token)
	}
	r.begun[stepCopiedPrefix+c.token] = err == nil
	return err
}

// copyStoppedDisk copies a disk that nothing uses, and takes its fingerprint.
func (r *Runner) copyStoppedDisk(ctx context.Context, old state.Disk, to disk.Ref, v hypervisor.Volume) error {
	from := r.refOf(r.inst.Host, old)
	if v.BackingPath != "" && areFiles(from.Pool, to.Pool) {
		if err := r.flatten(ctx, old, to, v); err != nil {
			return err
		}
		return r.takeFingerprint(ctx, from)
	}
	if err := r.takeFingerprint(ctx, from); err != nil {
		return err
	}
	if !areFiles(from.Pool, to.Pool) {
		return r.copyContent(ctx, content{from, old.Format}, content{to, disk.TraitsOf(to.Pool).Format}, 0)
	}
	if disk.IsSparseRaw(v) { // QEMU skips the holes, which a stream would carry as zeros.
		return r.copyContent(ctx, content{from, v.Format}, content{to, v.Format}, 0)
	}
	if err := r.createLike(ctx, to, v); err != nil {
		return err
	}
	return r.streamFile(ctx, from, to, v)
}

// isCopyOutdated reports whether disk i is known to have been written since c was made. A mirror has no fingerprint,
// and neither has a copy that an older version made.
func (r *Runner) isCopyOutdated(ctx context.Context, i int, c poolCopy) (bool, error) {
	if c.Role == string(hypervisor.DiskConfig) || !r.hasFingerprint(c) {
		return false, nil
	}
	unwritten, err := r.areUnwritten(ctx, c.token, r.refOf(r.inst.Host, r.inst.Disks[i]))
	return err == nil && !unwritten, err
}

// hasFingerprint reports whether a copy was completed while nothing used its disk.
func (j *Journal) hasFingerprint(c poolCopy) bool {
	return len(j.stepsWith(stepFingerprintsPrefix+c.token+" ")) > 0
}

// isLoneCopyComplete reports whether a detached volume that has left its host has a complete copy on the other.
func (r *Runner) isLoneCopyComplete(ctx context.Context, c poolCopy) bool {
	if !r.hasLeftSource() || !r.hasFingerprint(c) && !r.mayHaveUsed(c) {
		return false
	}
	exists, err := r.fileExists(ctx, r.copyRef(c))
	return err == nil && exists
}

// beginPoolCopy commits the name of a new copy of disk i. It first frees the room of those that the host was never told
// to use.
func (r *Runner) beginPoolCopy(ctx context.Context, i int, mirrored bool) (poolCopy, error) {
	unused := r.filesWhere(func(f File) bool { return f.Of == i && f.Stage < Offered })
	if err := r.retire(ctx, unused); err != nil {
		return poolCopy{}, err
	}
	prefix := stepCopyPrefix
	if mirrored {
		prefix = stepMirrorPrefix
	}
	err := r.commitStep(ctx, fileStep(prefix, i, newToken()))
	return r.latestCopy(i), err
}

func (r *Runner) mirror(ctx context.Context, i int, c poolCopy, like hypervisor.Volume) error {
	if made := fileStep(stepMadePrefix, i, c.token); !r.isCommitted(made) {
		if !areFiles(r.refOf(r.inst.Host, r.inst.Disks[i]).Pool, r.copyRef(c).Pool) {
			like.Format, like.Bytes = c.Format, (like.Bytes+511)&^511
		}
		if err := r.createLike(ctx, r.copyRef(c), like); err != nil {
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
		r.reportBytes("copying "+like.Name, now)
	})
}

func (r *Runner) mirrorOf(i int, c poolCopy) hypervisor.Mirror {
	return hypervisor.Mirror{From: r.inst.Disks[i].Path, To: c.Path, Format: c.Format}
}

func deletePoolCopies(ctx context.Context, r *Runner) error {
	if r.isCommitted(stepDecided) {
		return fmt.Errorf("%w: %s may be using the copies of its disks", ErrFrozen, r.inst.Address)
	}
	return retireFiles(ctx, r)
}
