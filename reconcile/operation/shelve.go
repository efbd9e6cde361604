package operation

import (
	"context"
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// shelveSteps make images of all that an instance has on its disks, and take it from its host. The disks stay as they
// are until the operation has ended, which puts them into the trash. So whatever fails, the instance goes on with them.
func shelveSteps() []Step {
	return []Step{
		{Name: "look", Does: "Read the domain's stamp; one that is missing already is fine.",
			Is: nothingForeign, Do: nothing},
		{Name: "space", Does: "Check that the pool of the images has room for a full copy of each disk.",
			Is: measured(onShelf), Do: roomOnShelf},
		wasOn(),
		{Name: "shutdown", Does: "Press the ACPI power button, again until the shutdown timeout.", Is: isOff,
			Do: func(ctx context.Context, j *Job) error { return j.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power of a guest that did not listen.", Is: isOff, Do: cutHere},
		{Name: "copy", Does: "Copy each disk, with all that it stands on, into an image of its own.", Is: onShelf,
			Do: fillShelf, Undo: clearShelf},
		{Name: "verify", Does: "Read the images back: whole qcow2 files of those sizes, which stand on their own. " +
			"Their checksums are recorded.", Do: verifyShelf},
		{Name: "label", Does: "Write beside them what they are of, for when the record is lost.", Do: labelShelved},
		{Name: "undefine", Does: "Remove the definition, and read back that it is gone.", Is: isGone, Do: removeHere},
		{Name: "astray", Does: "Where a migration that was given up may have brought it late, read back that it isn't.",
			Is: notAstray, Do: nothing},
	}
}

// shelf is the pool that the images go to.
func (j *Job) shelf() hypervisor.Pool { return portPool(j.op.Pool) }

// keeps are the disks whose content is kept: all of its own but the config drive, which is written anew.
func (j *Job) keeps() []state.Disk {
	return j.disks(hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap)
}

// shelved returns the images as a try names them, in the order of the disks.
func (j *Job) shelved(token string) []state.Disk {
	images := j.keeps()
	for i := range images {
		d := &images[i]
		d.Path = path.Join(j.shelf().Path,
			disk.MovedName(j.inst.UUID, hypervisor.DiskRole(d.Role), j.inst.Generation, token, "qcow2"))
	}
	return images
}

// onShelf reports whether the images of the latest try are whole, and still there.
func onShelf(ctx context.Context, j *Job) (bool, error) {
	tokens := j.tries()
	if len(tokens) == 0 || !j.did(copiedStep+tokens[len(tokens)-1]) {
		return false, nil
	}
	for _, image := range j.shelved(tokens[len(tokens)-1]) {
		if has, err := j.hasFile(ctx, j.inst.Host, j.shelf(), image); err != nil || !has {
			return false, err
		}
	}
	return true, nil
}

func roomOnShelf(ctx context.Context, j *Job) error {
	return j.roomForCopies(ctx, j.shelf(), j.keeps())
}

func fillShelf(ctx context.Context, j *Job) error {
	if err := clearShelf(ctx, j); err != nil {
		return err
	}
	if err := j.newTry(ctx); err != nil {
		return err
	}
	h, err := j.storageIn(ctx, j.inst.Host, j.shelf())
	if err != nil {
		return err
	}
	tokens := j.tries()
	token, disks := tokens[len(tokens)-1], j.keeps()
	for i, image := range j.shelved(token) {
		into, err := h.CreateVolume(ctx, j.shelf(),
			hypervisor.VolumeSpec{Name: path.Base(image.Path), Format: image.Format, Bytes: image.Bytes})
		if err != nil {
			return err
		}
		_, err = h.CopyDisk(ctx, j.inst.UUID, disks[i].Path, into.Path, func(now hypervisor.Job) {
			j.reportBytes("copying its "+image.Role+" disk", now)
		})
		if err != nil {
			return err
		}
	}
	return j.record(ctx, copiedStep+token)
}

func clearShelf(ctx context.Context, j *Job) error {
	return j.dropCopies(ctx, j.shelf(), func(token string) (names []string) {
		for _, image := range j.shelved(token) {
			names = append(names, path.Base(image.Path))
		}
		return names
	})
}

// verifyShelf reads the images. A guest that somebody has started meanwhile would write what they don't have.
func verifyShelf(ctx context.Context, j *Job) error {
	off, err := isOff(ctx, j)
	if err != nil {
		return err
	}
	if !off {
		return fmt.Errorf("%w: %s runs again: somebody else has started it", ErrInvalid, j.inst.Address)
	}
	tokens := j.tries()
	if len(tokens) == 0 {
		return fmt.Errorf("%w: there are no images of %s", ErrInvalid, j.inst.Address)
	}
	j.images = nil
	for _, image := range j.shelved(tokens[len(tokens)-1]) {
		read, err := j.readBack(ctx, j.shelf(), image)
		if err != nil {
			return err
		}
		j.images = append(j.images, read)
	}
	return nil
}
