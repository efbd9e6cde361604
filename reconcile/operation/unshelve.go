package operation

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// unshelveSteps bring an instance back whose disks are images. Copies of these are compared with what was recorded, and
// the images stay until all is done. Once defined it is only undone when its host refuses to start it and its guest has
// written nothing: a start whose answer is lost lets the guest write to these disks, and no image has that.
func unshelveSteps() []Step {
	boot := bootAgainSteps()
	for i := range boot {
		switch s := &boot[i]; s.Name {
		case "define":
			s.Final = true
		case "start":
			s.Does = "Verify leadership, then start by UUID. When the host refuses, and nothing was written, " +
				"give it back: another host may do better."
			s.Do = startUnshelved
		}
	}
	return append([]Step{
		{Name: "look", Does: "Read the host's claim, and that no other domain has the instance's UUID.",
			Is: nothingForeign, Do: nothing},
		{Name: "disks", Does: "Take the images for its disks where they are in its pool; " +
			"bring copies there from elsewhere, and compare checksums.",
			Is: definedOnce, Do: disksFromImages, Undo: dropBrought},
		{Name: "label",
			Does: "Write beside the images that the instance comes back: from here on its domain says where its " +
				"disks are.",
			Is: definedOnce, Do: labelReturning},
	}, append(boot, Step{Name: "unlabel", Does: "Delete what is written beside the images.", Do: unlabel})...)
}

func disksFromImages(ctx context.Context, j *Job) error {
	s, ok := j.world.Record.State().Shelved.Get(string(j.op.Instance))
	if !ok {
		return fmt.Errorf("%w: %s isn't shelved", ErrInvalid, j.op.Instance)
	}
	bring := j.bringImages
	if s.InReach(j.inst.Host) {
		bring = j.takeImages
	}
	disks, err := bring(ctx, s)
	if err != nil {
		return err
	}
	j.inst.Disks = append(disks, j.inst.AttachedVolumes()...)
	return nil
}

// takeImages makes the images themselves the instance's disks.
func (j *Job) takeImages(ctx context.Context, s *state.Shelved) ([]state.Disk, error) {
	var disks []state.Disk
	for _, image := range s.Images {
		disks = append(disks, image.Disk)
	}
	there, err := j.hasVolumes(ctx, j.inst.Host, disks)
	if err != nil {
		return nil, err
	}
	if !there {
		return nil, fmt.Errorf("%w: images of %s are gone from %s", ErrImage, j.inst.Address, s.Pool.Dir())
	}
	if !j.did(state.StepTaken) {
		err = j.record(ctx, state.StepTaken)
	}
	return disks, err
}

// bringImages copies the images into the instance's pool, under new names. What an earlier run has made there is
// deleted, its config drive too: the next one is named as the new disks are.
func (j *Job) bringImages(ctx context.Context, s *state.Shelved) ([]state.Disk, error) {
	if err := errors.Join(dropConfigAgain(ctx, j), dropBrought(ctx, j)); err != nil {
		return nil, err
	}
	if err := j.newTry(ctx); err != nil {
		return nil, err
	}
	tokens := j.tries()
	var disks []state.Disk
	for _, image := range s.Images {
		d := image.Disk
		d.Path = path.Join(j.inst.Pool.Path, j.broughtName(d.Role, tokens[len(tokens)-1]))
		if err := j.fetch(ctx, s, image, path.Base(d.Path)); err != nil {
			return nil, err
		}
		disks = append(disks, d)
	}
	return disks, nil
}

func (j *Job) broughtName(role, token string) string {
	return disk.MovedName(j.inst.UUID, hypervisor.DiskRole(role), j.inst.Generation, token, "qcow2")
}

// dropBrought deletes the copies that the tries made, never an image.
func dropBrought(ctx context.Context, j *Job) error {
	for _, token := range j.tries() {
		for _, role := range []hypervisor.DiskRole{hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap} {
			if err := j.dropVolume(ctx, j.inst.Host, j.broughtName(string(role), token)); err != nil {
				return err
			}
		}
	}
	return nil
}

// imageHost returns a host that sees the images.
func (j *Job) imageHost(ctx context.Context, s *state.Shelved) (hypervisor.Host, error) {
	from := s.Host
	if s.Pool.Shared {
		from = j.inst.Host // it sees that pool too
	}
	h, err := j.storageIn(ctx, from, portPool(s.Pool))
	if err != nil {
		return nil, fmt.Errorf("the images of %s are on %s: %w", j.inst.Address, j.hostName(from), err)
	}
	return h, nil
}

// fetch copies one image to a new file on the instance's host, through this process, and compares what both ends read.
func (j *Job) fetch(ctx context.Context, s *state.Shelved, image state.DiskImage, to string) error {
	source, err := j.imageHost(ctx, s)
	if err != nil {
		return err
	}
	v, err := source.GetVolume(ctx, portPool(s.Pool), path.Base(image.Disk.Path))
	if err != nil {
		return err
	}
	dest, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	if _, err := dest.CreateVolume(ctx, j.pool(),
		hypervisor.VolumeSpec{Name: to, Format: v.Format, Bytes: v.Bytes}); err != nil {
		return err
	}
	d := startDownload(ctx, source, portPool(s.Pool), v.Name)
	defer d.Close()
	sent, progress := sha256.New(), j.transfer("copying "+v.Name)
	if err := dest.UploadCompared(ctx, j.pool(), to, io.TeeReader(d, sent), v.FileBytes, func(n int64) {
		progress(n, v.FileBytes)
	}); err != nil {
		return errors.Join(d.failure(), err)
	}
	if sum := fmt.Sprintf("sha256:%x", sent.Sum(nil)); image.Digest != "" && sum != image.Digest {
		return fmt.Errorf("%w: %s isn't what it was when %s was shelved: %s, not %s",
			ErrImage, image.Disk.Path, j.inst.Address, sum, image.Digest)
	}
	return nil
}
