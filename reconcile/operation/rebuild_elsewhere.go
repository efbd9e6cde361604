package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// rebuildElsewhereSteps rebuild an instance on another host after its disks were lost with its own. It is built from
// its image and keeps its name, addresses and size. The old disks are not touched: they go to the trash in case the
// host comes back.
func rebuildElsewhereSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check that the source is fenced and the destination claimed. If the source answers, " +
			"check that the guest is off there.",
			Is: canEvacuate, Do: doNothing},
		secondHostStep(),
		{Name: "image", Does: "Upload the image to the destination, unless it is cached there.", Is: wasDefined,
			Do: ensureDestImage},
		{Name: "disks", Does: "Create disks and a config drive under new names.", Is: hasFreshDisks,
			Do: createFreshDisks, Undo: deleteDestFiles, Committed: true},
		giveTPMStep(),
		{Name: "define", Does: "Define the domain on the destination with the next generation.",
			Is: isDefinedAtDest, Do: defineAtDest, Undo: removeEvacuated, Committed: true},
		giveFirmwareStep(),
		{Name: "source", Does: "If the source answers by now, undefine the domain there.", Is: hasLeftFencedSource,
			Do: leaveFencedSource},
		{Name: "start", Does: "Verify leadership and start the guest, unless it should stay off.",
			Is: isEvacuated, Do: startEvacuated},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isEvacuated, Do: ensureRunningAtDest},
	}
}

// currentImageOf returns the image to rebuild from: the spec's, unless the instance ignores changes of its image.
func currentImageOf(desired *state.Desired, in *state.Instance) spec.Address {
	if want := desired.Index.Instances[in.Address]; want != nil && !want.Ignores("image") {
		return want.Image
	}
	return in.Image
}

func ensureDestImage(ctx context.Context, r *Runner) error {
	if r.inst.IsVolumeBacked() {
		return nil
	}
	image := r.wantedImage(currentImageOf(r.desired, r.inst))
	if image == nil {
		return fmt.Errorf("%w: the image of %s is not in the spec any more", ErrInvalid, r.inst.Address)
	}
	got, err := r.ensureImageOn(ctx, r.op.To, image.Address)
	if err != nil {
		return err
	}
	for _, d := range r.journal().Disks(hypervisor.DiskRoot) {
		if d.Bytes < got.Bytes {
			return fmt.Errorf("%w: %s needs a root disk of %d MiB, %s has %d",
				ErrImage, image.Name, (got.Bytes+mib-1)/mib, r.inst.Address, d.Bytes/mib)
		}
	}
	r.inst.TakeImage(image)
	r.inst.ImageDigest = got.Digest
	r.backing = got
	return nil
}

func hasFreshDisks(ctx context.Context, r *Runner) (bool, error) {
	if !r.isCommitted("disks") || len(r.journal().Attempts()) == 0 {
		return false, nil
	}
	return r.disksExist(ctx, r.op.To, r.journal().DestDisks())
}

// chooseDrive adds or drops the config drive of a guest that gets a new system, as its block says by now.
func chooseDrive(ctx context.Context, r *Runner) error {
	j := r.journal()
	has, wants := len(j.Disks(hypervisor.DiskConfig)) > 0, r.newDriveKind().Type != spec.NoConfigDrive
	isChosen := len(j.Attempts()) > 0 || j.IsCommitted(journal.StepNoDrive) || j.IsCommitted(journal.StepNewDrive)
	if has == wants || isChosen || r.inst.IsVolumeBacked() {
		return nil
	}
	step := journal.StepNoDrive
	if wants {
		step = journal.StepNewDrive
	}
	if err := r.commitStep(ctx, step); err != nil {
		return err
	}
	r.inst.Disks = r.journal().WithChosenDrive().Disks
	return nil
}

func createFreshDisks(ctx context.Context, r *Runner) error {
	if err := chooseDrive(ctx, r); err != nil {
		return err
	}
	for _, d := range r.journal().Disks(hypervisor.DiskConfig) {
		if r.newDriveKind().Type != spec.NoConfigDrive {
			r.setConfigDrive(r.withDriveType(d))
		}
	}
	r.noteFirstBoot()
	return r.createDestFiles(ctx, func(_ int, to state.Disk) error {
		var image Image
		switch hypervisor.DiskRole(to.Role) {
		case hypervisor.DiskConfig:
			return r.writeDestConfigDrive(ctx, to)
		case hypervisor.DiskRoot:
			image = r.backing
		}
		return r.createDisk(ctx, r.refOf(r.op.To, to), to.Format, to.Bytes, image)
	})
}

// writeDestConfigDrive writes the config drive at the destination.
func (r *Runner) writeDestConfigDrive(ctx context.Context, drive state.Disk) error {
	at := r.refOf(r.op.To, drive)
	content, err := r.driveContent(r.kindOf(drive), r.op.To)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	size := int64(mib) // If the block has none any more, the domain keeps an empty drive.
	if content != nil {
		size = content.Size()
	}
	err = r.createEmpty(ctx, at, disk.FileFormat, size)
	if errors.Is(err, hypervisor.ErrExists) && r.goesOnLoading {
		err = nil
	}
	if err != nil || content == nil {
		return err
	}
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	return at.WriteFile(ctx, h, content)
}
