package operation

import (
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// anewSteps make an instance anew elsewhere whose disks were lost with their host: from its image, with its name,
// addresses and size. The old disks are not touched: they go into the trash, in case that the host comes back.
func anewSteps() []Step {
	return []Step{
		{Name: "look", Does: "Read the word that the host is off, the destination's claim, and, " +
			"should the host answer, that the guest is off there.",
			Is: evacuable, Do: nothing},
		{Name: "image", Does: "Bring the image into the destination's pool, once.", Is: definedOnce, Do: imageThere},
		{Name: "disks", Does: "Make new disks and a config drive, under new names.", Is: madeAnew, Do: makeAnew,
			Undo: dropAnew, Committed: true},
		{Name: "define", Does: "Define it at the destination with the next generation, and commit that.",
			Is: definedThere, Do: defineThere, Undo: removeEvacuated, Committed: true},
		{Name: "source", Does: "Should the host answer by now, remove the definition there.", Is: leftBehind,
			Do: leaveFenced},
		{Name: "start", Does: "Verify leadership and start it at the destination, unless it is to be off.",
			Is: evacuated, Do: startEvacuated},
		{Name: "verify", Does: "Read back that it runs.", Is: evacuated, Do: verifyEvacuated},
	}
}

// imageNow is the image that the instance is made from now.
func (j *Job) imageNow() *spec.Image {
	if want := j.desired.Index.Instances[j.inst.Address]; want != nil && !want.Ignores("image") {
		return j.wantedImage(want.Image)
	}
	return j.wantedImage(j.inst.Image)
}

func imageThere(ctx context.Context, j *Job) error {
	image := j.imageNow()
	if image == nil {
		return fmt.Errorf("%w: the image of %s is not in the spec any more", ErrInvalid, j.inst.Address)
	}
	got, err := j.bringImage(ctx, j.op.To, image.Address)
	if err != nil {
		return err
	}
	for _, d := range j.disks(hypervisor.DiskRoot) {
		if d.Bytes < got.Bytes {
			return fmt.Errorf("%w: %s needs a root disk of %d MiB, %s has %d",
				ErrImage, image.Name, (got.Bytes+mib-1)/mib, j.inst.Address, d.Bytes/mib)
		}
	}
	j.inst.TakeImage(image, j.world.Record.State().Level)
	j.inst.ImageDigest = got.Digest
	j.backing = hypervisor.VolumeSpec{BackingPath: got.Path, BackingFormat: got.Format}
	return nil
}

func madeAnew(ctx context.Context, j *Job) (bool, error) {
	if !j.did("disks") || len(j.tries()) == 0 {
		return false, nil
	}
	return j.hasVolumes(ctx, j.op.To, j.disksThere())
}

func makeAnew(ctx context.Context, j *Job) error {
	for _, d := range j.disks(hypervisor.DiskConfig) {
		j.hasDrive(j.drive(d))
	}
	return j.try(ctx, func(_, to state.Disk) error {
		like := hypervisor.Volume{Format: to.Format, Bytes: to.Bytes}
		switch hypervisor.DiskRole(to.Role) {
		case hypervisor.DiskConfig:
			return j.configThere(ctx, path.Base(to.Path))
		case hypervisor.DiskRoot:
			like.BackingPath = j.backing.BackingPath
		}
		return j.newVolume(ctx, path.Base(to.Path), like)
	})
}

// configThere writes the config drive at the destination.
func (j *Job) configThere(ctx context.Context, name string) error {
	content, err := j.world.Images.ConfigDrive(ctx, j.desired, j.inst)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	if err := j.newVolume(ctx, name, hypervisor.Volume{Format: "raw", Bytes: content.Size()}); err != nil {
		return err
	}
	h, err := j.storage(ctx, j.op.To)
	if err != nil {
		return err
	}
	return h.UploadVolume(ctx, j.pool(), name, content, content.Size(), nil)
}

// dropAnew removes what was made, once no domain has it.
func dropAnew(ctx context.Context, j *Job) error { return dropPrepared(ctx, j) }
