package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// shelveSteps copy an instance's disks into images and remove its domain. The disks are unchanged until finishing the
// operation moves them to the trash, so the instance can continue with them after any failure.
func shelveSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, if the domain still exists.",
			Is: checkNotForeign, Do: doNothing},
		{Name: "space", Does: "Check that the target pool has room for a full copy of each disk.",
			Is: withMeasuredDisks(hasDiskImages), Do: checkRoomForImages},
		stayOffStep(),
		wasOnStep(),
		shutdownStep(isOff),
		cutStep(),
		saveFirmwareStep(),
		{Name: "copy", Does: "Copy each disk, including its backing chain, into a separate image.", Is: hasDiskImages,
			Do: createDiskImages, Undo: retireFiles},
		{Name: "verify", Does: "Verify that the images are complete, standalone and of the right size, and " +
			"record the checksums of files.", Do: verifyDiskImages},
		{Name: "label", Does: "Write the label that identifies the images if the record is lost.", Do: labelShelved},
		{Name: "undefine", Does: "Undefine the domain, unless the guest has run since its disks were copied.",
			Do: undefineShelved},
		astrayStep(),
	}
}

// undefineShelved removes the domain of a guest whose images are current. It can be started until the domain is gone,
// so they are checked again then.
func undefineShelved(ctx context.Context, r *Runner) error {
	if err := checkImagesCurrent(ctx, r); err != nil {
		return err
	}
	if err := removeOwnDomain(ctx, r); err != nil {
		return err
	}
	return checkImagesCurrent(ctx, r)
}

func checkImagesCurrent(ctx context.Context, r *Runner) error {
	current, err := isOff(ctx, r)
	if err == nil && current {
		current, err = hasDiskImages(ctx, r)
	}
	if err == nil && !current {
		err = fmt.Errorf("%w: %s was started while its disks were copied; apply again", ErrInvalid, r.inst.Address)
	}
	return err
}

// hasDiskImages reports whether the images of the latest attempt are complete, still exist, and are no older than
// the disks.
func hasDiskImages(ctx context.Context, r *Runner) (bool, error) {
	tokens := r.journal().Attempts()
	if len(tokens) == 0 || !r.isCommitted(journal.StepCopied+tokens[len(tokens)-1]) {
		return false, nil
	}
	for _, image := range r.journal().DiskImages(tokens[len(tokens)-1]) {
		if has, err := r.fileExists(ctx, disk.At(r.inst.Host, r.op.Pool, image.Path)); err != nil || !has {
			return false, err
		}
	}
	var disks []disk.Ref
	for _, d := range r.journal().DataDisks() {
		disks = append(disks, r.refOf(r.inst.Host, d))
	}
	return r.areUnwritten(ctx, r.lastAttempt(), disks...)
}

func checkRoomForImages(ctx context.Context, r *Runner) error {
	return r.checkRoomForCopies(ctx, r.journal().ImagePool(), r.journal().DataDisks())
}

func createDiskImages(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	token, disks := r.lastAttempt(), r.journal().DataDisks()
	for i, image := range r.journal().DiskImages(token) {
		to := transfer.Request{To: disk.At(r.inst.Host, r.op.Pool, image.Path), Format: image.Format}
		if err := r.copyStoppedDisk(ctx, r.inst.Host, disks[i], to); err != nil {
			return err
		}
	}
	if err := r.commitFingerprints(ctx); err != nil {
		return err
	}
	return r.commitStep(ctx, journal.StepCopied+token)
}

// verifyDiskImages reads the images back. It fails if the guest was started meanwhile, because the images would lack
// its writes.
func verifyDiskImages(ctx context.Context, r *Runner) error {
	off, err := isOff(ctx, r)
	if err != nil {
		return err
	}
	if !off {
		return r.startedMeanwhileError()
	}
	tokens := r.journal().Attempts()
	if len(tokens) == 0 {
		return fmt.Errorf("%w: there are no images of %s", ErrInvalid, r.inst.Address)
	}
	r.images = nil
	for _, image := range r.journal().DiskImages(tokens[len(tokens)-1]) {
		at := disk.At(r.inst.Host, r.op.Pool, image.Path)
		read, err := r.verifyCopy(ctx, at, image, r.digestsLike(""))
		if err != nil {
			return err
		}
		r.images = append(r.images, read)
	}
	return nil
}

// digestsLike returns the algorithm of a shelved image's digest. For an image without one, it returns the algorithm
// for a new digest. Cloud clients compare their downloads of a server's image with its SHA-256.
func (r *Runner) digestsLike(digest string) transfer.Algorithm {
	_, isClients := r.env.Record.State().Objects.Get(string(r.op.Instance))
	if digest == "" && !isClients {
		return transfer.Pieces
	}
	return transfer.AlgorithmOf(digest)
}
