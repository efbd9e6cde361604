package operation

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// unshelveSteps restore a shelved instance from its images. Copies are verified against the recorded digests, and the
// images are kept until the operation finishes.
//
// Once the domain is defined, the operation is undone only if the host refuses the start and the guest has written
// nothing. A start whose answer was lost lets the guest write data that no image has.
func unshelveSteps() []Step {
	boot := bootAgainSteps()
	for i := range boot {
		switch s := &boot[i]; s.Name {
		case "define":
			s.Final = true
		case "start":
			s.Does = "Verify leadership and start the guest. If the host refuses and the disks are unchanged, roll " +
				"back so that another host can be tried."
			s.Do = startUnshelved
		}
	}
	return append([]Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		secondHostStep(),
		{Name: "disks", Does: "Use the images as disks if they are in the instance's pool. Otherwise copy them there " +
			"and verify their checksums.",
			Is: wasDefined, Do: restoreDisksFromImages, Undo: retireFiles},
		{Name: "label",
			Does: "Mark the label as returning. From now on the domain identifies the current disks.",
			Is:   wasDefined, Do: labelReturning},
	}, append(boot, Step{
		Name: "unlabel", Does: "Delete the label.", Do: deleteShelvedLabel, Tidies: true,
	})...)
}

func restoreDisksFromImages(ctx context.Context, r *Runner) error {
	s, ok := r.recordedShelved()
	if !ok {
		return fmt.Errorf("%w: %s isn't shelved", ErrInvalid, r.op.Instance)
	}
	bring := r.copyImagesToDisks
	if s.InReach(r.inst.Host) {
		bring = r.useImagesAsDisks
	}
	disks, err := bring(ctx, s)
	if err != nil {
		return err
	}
	r.inst.Disks = append(disks, r.inst.AttachedVolumes()...)
	return nil
}

// useImagesAsDisks makes the images themselves the instance's disks.
func (r *Runner) useImagesAsDisks(ctx context.Context, s *state.Shelved) ([]state.Disk, error) {
	var disks []state.Disk
	for _, image := range s.Images {
		disks = append(disks, image.Disk)
	}
	there, err := r.disksExist(ctx, r.inst.Host, disks)
	if err != nil {
		return nil, err
	}
	if !there {
		return nil, fmt.Errorf("%w: images of %s are gone from %s", ErrImage, r.inst.Address, s.Pool.Dir())
	}
	if !r.isCommitted(state.StepTaken) {
		err = r.commitStep(ctx, state.StepTaken)
	}
	return disks, err
}

// copyImagesToDisks copies the images into the instance's pool under new names. It keeps the complete copies of an
// earlier run, which may have defined the domain on them. Otherwise it first deletes the files of earlier attempts,
// including the config drive, whose name has the same token.
func (r *Runner) copyImagesToDisks(ctx context.Context, s *state.Shelved) ([]state.Disk, error) {
	if len(r.journal().Attempts()) > 0 && r.isCommitted(journal.StepCopied+r.lastAttempt()) {
		disks := r.journal().ImageCopies(s, r.lastAttempt())
		if there, err := r.disksExist(ctx, r.inst.Host, disks); err != nil || there {
			return disks, err
		}
	}
	if err := retireFiles(ctx, r); err != nil {
		return nil, err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return nil, err
	}
	disks := r.journal().ImageCopies(s, r.lastAttempt())
	for i, image := range s.Images {
		at := r.journal().HomeRef(r.inst.Host, disks[i])
		if err := r.copyImage(ctx, s, image, disks[i]); err != nil {
			return nil, err
		}
		if err := r.takeFingerprint(ctx, at); err != nil {
			return nil, err
		}
	}
	if err := r.commitFingerprints(ctx); err != nil {
		return nil, err
	}
	return disks, r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

// imageRef refers to an image through a host that reaches it.
func (r *Runner) imageRef(s *state.Shelved, image state.DiskImage) disk.Ref {
	at := disk.At(s.Host, s.Pool, image.Disk.Path)
	if s.Pool.Shared {
		at.Host = r.inst.Host
	}
	return at
}

// imageHost returns the host of imageRef.
func (r *Runner) imageHost(ctx context.Context, s *state.Shelved) (hypervisor.Host, error) {
	at := r.imageRef(s, state.DiskImage{})
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return nil, fmt.Errorf("the images of %s are on %s: %w", r.inst.Address, r.hostName(at.Host), err)
	}
	return h, nil
}

// copyImage checks one image against its digest, and copies it to a new disk on the instance's host.
func (r *Runner) copyImage(ctx context.Context, s *state.Shelved, image state.DiskImage, to state.Disk) error {
	if _, err := r.imageHost(ctx, s); err != nil {
		return err
	}
	at := r.imageRef(s, image)
	v, err := r.access().DescribeDisk(ctx, at, image.Disk)
	if err != nil {
		return err
	}
	from := sourceOf(at, v, image.Disk)
	from.Digest = image.Digest
	err = r.transfers().Run(ctx, transfer.Request{
		From: from, To: r.journal().HomeRef(r.inst.Host, to), Format: to.Format, Create: r.createLike, Exact: true,
	})
	if errors.Is(err, transfer.ErrChanged) {
		return fmt.Errorf("%w: %s isn't what it was when %s was shelved: %w", ErrImage, at.Path(), r.inst.Address, err)
	}
	return err
}
