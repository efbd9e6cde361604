package operation

import (
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// undeleteSteps bring a terminated instance back on the disks that the trash has of it. They stay in the trash until
// all is done, so a failure leaves them as they were.
func undeleteSteps() []Step {
	return append([]Step{
		{Name: "look", Does: "Read the host's claim, and that no other domain has the instance's UUID.",
			Is: nothingForeign, Do: nothing},
		{Name: "disks", Does: "Check that every disk of the trash is there.", Is: keptDisks, Do: disksMissing},
	}, bootAgainSteps()...)
}

// bootAgainSteps define and start an instance that comes back with disks which it has had before.
func bootAgainSteps() []Step {
	return []Step{
		{Name: "config-drive", Does: "Write the config drive anew, under a new name.", Is: definedOnce,
			Do: makeConfigAgain, Undo: dropConfigAgain},
		{Name: "define", Does: "Define the domain with the next generation, and commit that it is defined.",
			Is: isDefined, Do: define, Undo: removeHere, Committed: true},
		{Name: "start", Does: "Verify leadership, then start by UUID.", Is: startedAsWanted, Do: start},
		{Name: "verify", Does: "Read back that it runs.", Is: startedAsWanted,
			Do: (func(ctx context.Context, j *Job) error { return j.runs(ctx) })},
	}
}

func keptDisks(ctx context.Context, j *Job) (bool, error) {
	return j.hasVolumes(ctx, j.inst.Host, j.disks(hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap))
}

// configNamed is the config drive as a try names it: the name of the one that was deleted may still be hit by a late
// deletion.
func (j *Job) configNamed(token string, bytes int64) state.Disk {
	name := disk.MovedName(j.inst.UUID, hypervisor.DiskConfig, j.inst.Generation, token, "raw")
	return state.Disk{
		Role: string(hypervisor.DiskConfig), Path: path.Join(j.inst.Pool.Path, name), Format: "raw", Bytes: bytes,
	}
}

func makeConfigAgain(ctx context.Context, j *Job) error {
	content, err := j.world.Images.ConfigDrive(ctx, j.desired, j.inst)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	if content == nil {
		return nil
	}
	if len(j.tries()) == 0 {
		if err := j.newTry(ctx); err != nil {
			return err
		}
	}
	tokens := j.tries()
	drive := j.configNamed(tokens[len(tokens)-1], content.Size())
	if err := j.writeVolume(ctx, drive, content); err != nil {
		return fmt.Errorf("config drive: %w", err)
	}
	j.hasDrive(j.drive(drive))
	return nil
}

func dropConfigAgain(ctx context.Context, j *Job) error {
	for _, token := range j.tries() {
		if err := j.dropVolume(ctx, j.inst.Host, path.Base(j.configNamed(token, 0).Path)); err != nil {
			return err
		}
	}
	return nil
}
