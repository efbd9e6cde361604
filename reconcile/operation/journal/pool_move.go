package journal

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// PoolCopy is a file in the new pool that a disk is copied into.
type PoolCopy struct {
	state.Disk
	Token    string // of its attempt
	Mirrored bool   // it was begun while the guest ran
}

// TakesWrites reports whether a copy is a mirror, which may get writes of the guest that the original lacks. No guest
// writes to a config drive.
func (c PoolCopy) TakesWrites() bool { return c.Mirrored && c.Role != string(hypervisor.DiskConfig) }

// MovingDisks returns the positions of the disks to move. The root disk is last, so that the instance counts as being
// in the old pool until all of it has left.
func (j Journal) MovingDisks() []int {
	if j.Op.Volume == nil {
		at := j.Instance.DisksOutside(j.Op.Pool)
		slices.Reverse(at)
		return at
	}
	isMoved := func(d state.Disk) bool { return d.Volume.UUID == j.Op.Volume.UUID }
	return []int{slices.IndexFunc(j.Instance.Disks, isMoved)}
}

// PoolCopies returns the copies of disk i, oldest first.
func (j Journal) PoolCopies(i int) (copies []PoolCopy) {
	for _, token := range j.StepsWith(FileStep(StepMirror, i, ""), FileStep(StepCopy, i, "")) {
		c := PoolCopy{j.Instance.Disks[i], token, j.IsCommitted(FileStep(StepMirror, i, token))}
		from, to, name := j.Instance.PoolOf(c.Disk), j.Op.Pool.PoolFor(c.Disk), j.NewName(i, token)
		c.Format = state.FormatAfterMove(c.Disk, from, to)
		if !from.Traits().Files || !to.Traits().Files {
			name = disk.WithFormat(name, c.Format)
		}
		c.Path = disk.At(j.Instance.Host, to, name).Path()
		if c.IsVolume() {
			c.Volume.Pool = to
		} else {
			c.Pool = to
		}
		copies = append(copies, c)
	}
	return copies
}

// LatestCopy returns the last of PoolCopies, or the zero PoolCopy.
func (j Journal) LatestCopy(i int) PoolCopy {
	if copies := j.PoolCopies(i); len(copies) > 0 {
		return copies[len(copies)-1]
	}
	return PoolCopy{}
}

// CopyRef refers to the file of a copy, on the host that makes it.
func (j Journal) CopyRef(c PoolCopy) disk.Ref {
	return j.RefOf(cmp.Or(j.Op.To, j.Instance.Host), c.Disk)
}

// HasFingerprint reports whether a copy was completed while nothing used its original.
func (j Journal) HasFingerprint(c PoolCopy) bool {
	return len(j.StepsWith(StepFingerprints+c.Token+" ")) > 0
}

// MovedFiles returns the copies of a move between pools.
func (j Journal) MovedFiles() (files []File) {
	if j.Op.Action != state.MoveDisks {
		return nil
	}
	for _, i := range j.MovingDisks() {
		copies := j.PoolCopies(i)
		for n, c := range copies {
			stage := j.stageAfter("", StepSwitching+c.Token, StepSwitched+c.Token)
			if j.HasFingerprint(c) {
				stage = max(stage, Filled)
			}
			f := newFile(j.CopyRef(c), c.Disk, stage, 0)
			if j.Op.Instance != "" && stage < Offered {
				f.traits = JobTarget
			}
			f.Of, f.Attempt, f.Latest = i, c.Token, n == len(copies)-1
			files = append(files, f)
		}
	}
	return files
}
