package operation

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// takeBackSteps have an instance go on from the root disk that a rebuild took from it, which the trash still has. The
// one that it has now is trash when it runs. Until then either can be gone back to, for nothing is written to a disk
// that no guest runs on.
func takeBackSteps() []Step {
	return []Step{
		look(),
		{Name: "disk", Does: "Check that the root disk from before is in the pool, whole, " +
			"with the image that it stands on. The guest runs on.",
			Is: rootIsKept, Do: rootMissing},
		wasOn(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: endedOnce,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that is still on, and commit that it was ended.", Is: endedOnce,
			Do: cutHere, Committed: true},
		{Name: "grow", Does: "Make the disk as large as the one that it replaces, should that have grown since.",
			Is: rootIsLarge, Do: growRoot},
		{Name: "define", Does: "Define the domain with the root disk from before, and commit that.", Is: isDefined,
			Do: define, Undo: defineAsBefore, Committed: true},
		{Name: "start", Does: "Verify leadership and start it, when it ran before.", Is: runsAnew, Do: start},
		{Name: "booted",
			Does: "Read back that it runs on that disk, and commit that: the one that it had is trash now.",
			Do:   verifyAnew, Committed: true, Final: true},
	}
}

// keptRoot returns the file of the root disk that the instance gets back.
func (j *Job) keptRoot(ctx context.Context) (hypervisor.Host, hypervisor.Volume, error) {
	h, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return nil, hypervisor.Volume{}, err
	}
	v, err := h.GetVolume(ctx, j.pool(), path.Base(j.root().Path))
	return h, v, err
}

// root returns the record of the root disk.
func (j *Job) root() state.Disk {
	for _, d := range j.disks(hypervisor.DiskRoot) {
		return d
	}
	return state.Disk{}
}

// rootIsKept: an overlay without its image is no disk. Images are kept in the pool of what stands on them.
func rootIsKept(ctx context.Context, j *Job) (bool, error) {
	h, v, err := j.keptRoot(ctx)
	if err == nil && v.BackingPath != "" && path.Dir(v.BackingPath) == path.Clean(j.pool().Path) {
		_, err = h.GetVolume(ctx, j.pool(), path.Base(v.BackingPath))
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func rootMissing(_ context.Context, j *Job) error {
	return fmt.Errorf("%w: %s on %s, or the image that it stands on, is missing: %s stays as it is",
		ErrInvalid, j.root().Path, j.hostName(j.inst.Host), j.inst.Address)
}

func rootIsLarge(ctx context.Context, j *Job) (bool, error) {
	_, v, err := j.keptRoot(ctx)
	return err == nil && v.Bytes > j.root().Bytes-mib, err // sizes are recorded in whole MiB
}

func growRoot(ctx context.Context, j *Job) error {
	h, v, err := j.keptRoot(ctx)
	if err != nil {
		return err
	}
	return h.ResizeVolume(ctx, j.pool(), v.Name, j.root().Bytes)
}
