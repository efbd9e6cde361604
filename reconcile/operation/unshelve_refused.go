package operation

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// writtenStep is committed when a guest was found to have written what its images don't have: it waits for its host
// from then on.
const writtenStep = "written since"

// startUnshelved starts an instance that comes back from its images. A host that refuses for good is given up, as one
// is that can't start a new instance, if nothing is lost by that.
func startUnshelved(ctx context.Context, j *Job) error {
	refused := j.boot(ctx)
	if refused == nil || silent(refused) || !elsewhere(refused) || j.did(writtenStep) {
		return refused
	}
	lets, err := j.letsGo(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w; whether another host may have it isn't known: %w", refused, err)
	case j.did(writtenStep):
		return fmt.Errorf("%w; it has written to its disks there, so it waits for %s", refused, j.hostName(j.inst.Host))
	case !lets:
		return refused
	}
	if err := j.noteUndoing(ctx, refused); err != nil {
		return err
	}
	return refused
}

// letsGo takes the definition back that its host doesn't start, and reports whether the images still hold all that the
// disks do. No start can come late from then on, so what is read of the disks stays true. A guest that runs by an
// earlier start is left alone.
func (j *Job) letsGo(ctx context.Context) (lets bool, err error) {
	err = j.patiently(ctx, func() error {
		if d, err := j.own(ctx, j.inst.Host, j.inst.Generation); err != nil ||
			d != nil && (d.Power.Active() || d.Held) {
			return err
		}
		if err := j.undefine(ctx, j.inst.Host); err != nil {
			return err
		}
		if gone, err := isGone(ctx, j); err != nil || !gone {
			return err
		}
		lets, err = j.asShelved(ctx)
		if err == nil && !lets {
			err = j.record(ctx, writtenStep)
		}
		return err
	})
	return lets, err
}

// asShelved reports whether the instance's disks are its images, or hold what these do.
func (j *Job) asShelved(ctx context.Context) (bool, error) {
	s, ok := j.world.Record.State().Shelved.Get(string(j.op.Instance))
	if !ok {
		return false, fmt.Errorf("%w: %s isn't shelved", ErrInvalid, j.op.Instance)
	}
	if s.InReach(j.inst.Host) {
		return true, nil
	}
	h, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return false, err
	}
	for _, image := range s.Images {
		was, err := j.imageDigest(ctx, s, image)
		if err != nil {
			return false, err
		}
		for _, d := range j.disks(hypervisor.DiskRole(image.Disk.Role)) {
			name := path.Base(d.Path)
			sum, _, err := j.digest(ctx, h, name, "looking for changes of "+name)
			if err != nil || fmt.Sprintf("sha256:%x", sum) != was {
				return false, err
			}
		}
	}
	return true, nil
}

// imageDigest is the checksum of an image. It is read again when a guest may have written to the image since it was
// recorded.
func (j *Job) imageDigest(ctx context.Context, s *state.Shelved, image state.DiskImage) (string, error) {
	if image.Digest != "" {
		return image.Digest, nil
	}
	h, err := j.imageHost(ctx, s)
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	err = h.DownloadVolume(ctx, portPool(s.Pool), path.Base(image.Disk.Path), sum, nil)
	return fmt.Sprintf("sha256:%x", sum.Sum(nil)), err
}
