package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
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
		if err := r.copyImage(ctx, s, image, at); err != nil {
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

// imageHost returns a host that can reach the images.
func (r *Runner) imageHost(ctx context.Context, s *state.Shelved) (hypervisor.Host, error) {
	from := s.Host
	if s.Pool.Shared {
		from = r.inst.Host // Every host can reach a shared pool.
	}
	h, err := r.storageHostFor(ctx, from, disk.HostPool(s.Pool))
	if err != nil {
		return nil, fmt.Errorf("the images of %s are on %s: %w", r.inst.Address, r.hostName(from), err)
	}
	return h, nil
}

// copyImage copies one image to a new file on the instance's host, through this process, and verifies the copy.
func (r *Runner) copyImage(ctx context.Context, s *state.Shelved, image state.DiskImage, to disk.Ref) error {
	source, err := r.imageHost(ctx, s)
	if err != nil {
		return err
	}
	from := disk.At(s.Host, s.Pool, image.Disk.Path)
	if r.journal().ConvertsImages() {
		if image.Digest != "" {
			sum, _, err := r.hashVolume(ctx, source, from, "verifying "+from.Name)
			if err := cmp.Or(err, r.checkImageSum(image, sum)); err != nil {
				return err
			}
		}
		return r.copyContent(ctx, content{from, image.Disk.Format}, content{to, disk.TraitsOf(to.Pool).Format}, 0)
	}
	v, err := from.Get(ctx, source)
	if err != nil {
		return err
	}
	dest, err := r.storageHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	if err := r.createEmpty(ctx, to, v.Format, v.Bytes); err != nil {
		return err
	}
	d := startDownload(ctx, source, from)
	defer d.Close()
	sent, progress := sha256.New(), r.transferProgress("copying "+v.Name)
	if err := to.Upload(ctx, dest, io.TeeReader(d, sent), v.FileBytes, func(n int64) {
		progress(n, v.FileBytes)
	}); err != nil {
		return errors.Join(d.failure(), err)
	}
	return r.checkImageSum(image, sent.Sum(nil))
}

func (r *Runner) checkImageSum(image state.DiskImage, read []byte) error {
	if sum := fmt.Sprintf("sha256:%x", read); image.Digest != "" && sum != image.Digest {
		return fmt.Errorf("%w: %s isn't what it was when %s was shelved: %s, not %s",
			ErrImage, image.Disk.Path, r.inst.Address, sum, image.Digest)
	}
	return nil
}
