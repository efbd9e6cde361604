package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// stepWritten is committed when the guest has written data that its images lack. From then on it must wait for this
// host.
const stepWritten = "written since"

// startUnshelved starts an unshelved instance. If the host refuses permanently, it is abandoned as in a create,
// provided that no data is lost.
func startUnshelved(ctx context.Context, r *Runner) error {
	matches := r.disksMatchImages
	if r.journal().ConvertsImages() { // A refused start may change fingerprints too. The undo then trashes the disks.
		var disks []disk.Ref
		for _, d := range r.journal().DataDisks() {
			disks = append(disks, r.refOf(r.inst.Host, d))
		}
		unwritten, err := r.areUnwritten(ctx, r.lastAttempt(), disks...)
		if err != nil {
			return err
		}
		matches = func(context.Context) (bool, error) { return unwritten, nil }
	}
	refused := r.startDomain(ctx)
	if refused == nil || isUnanswered(refused) || !isHostSpecific(refused) || r.isCommitted(stepWritten) {
		return refused
	}
	unchanged, err := r.releaseDomain(ctx, matches)
	switch {
	case err != nil:
		return fmt.Errorf("%w; whether another host may have it isn't known: %w", refused, err)
	case r.isCommitted(stepWritten):
		return fmt.Errorf("%w; it has written to its disks there, so it waits for %s", refused, r.hostName(r.inst.Host))
	case !unchanged:
		return refused
	}
	if err := r.commitUndoing(ctx, refused); err != nil {
		return err
	}
	return refused
}

// releaseDomain undefines the domain that the host refused to start, and reports whether the images still hold all data
// of the disks. No late start can succeed afterwards, so the comparison stays valid. A guest that an earlier call has
// started is left alone.
func (r *Runner) releaseDomain(
	ctx context.Context, matches func(context.Context) (bool, error),
) (unchanged bool, err error) {
	err = r.retryUnanswered(ctx, func() error {
		d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
		if err != nil || d != nil && (d.Power.Active() || d.Held) {
			return err
		}
		// It goes on with what it may have written to its disks, here or elsewhere, so its firmware state must keep up.
		if g := r.firmware(); d != nil && g.MayHaveFirmware() && g.HasGivenAll() {
			if err := g.SaveFinalAgain(ctx); err != nil {
				return err
			}
		}
		if err := r.undefineDomain(ctx, r.inst.Host); err != nil {
			return err
		}
		if gone, err := isGone(ctx, r); err != nil || !gone {
			return err
		}
		unchanged, err = matches(ctx)
		if err == nil && !unchanged {
			err = r.commitStep(ctx, stepWritten)
		}
		return err
	})
	return unchanged, err
}

// disksMatchImages reports whether the instance's disks are its images or have the same content.
func (r *Runner) disksMatchImages(ctx context.Context) (bool, error) {
	s, ok := r.recordedShelved()
	if !ok {
		return false, fmt.Errorf("%w: %s isn't shelved", ErrInvalid, r.op.Instance)
	}
	if s.InReach(r.inst.Host) {
		return true, nil
	}
	for _, image := range s.Images {
		algorithm := r.digestsLike(image.Digest)
		if image.Digest == "" {
			read, err := r.transfers().Read(ctx, r.imageRef(s, image), algorithm)
			if err != nil {
				return false, err
			}
			image.Digest = read.Digest
		}
		for _, d := range r.journal().Disks(hypervisor.DiskRole(image.Disk.Role)) {
			read, err := r.transfers().Read(ctx, r.journal().HomeRef(r.inst.Host, d), algorithm)
			if err != nil || read.Digest != image.Digest {
				return false, err
			}
		}
	}
	return true, nil
}
