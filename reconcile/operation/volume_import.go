package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// importVolumeSteps create a volume from a disk of an image or of its own source. Each attempt has its own file, so
// that a late upload can't hit the one that a guest gets. No guest gets it before the operation has ended.
func importVolumeSteps() []Step {
	return []Step{
		{Name: "fill", Does: "Convert the image's disk, upload it into a new file, compare the two, and grow the " +
			"file to the volume's size.", Do: fillVolume, Undo: retireFiles, Committed: true, Final: true},
		{Name: "label", Does: "Write the label that identifies the file if the record is lost.", Do: labelFilledVolume},
	}
}

func fillVolume(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	v, pool := r.op.Volume, disk.HostPool(r.op.Volume.Pool)
	if image := r.imageToClone(); image != nil {
		return r.cloneVolume(ctx, image)
	}
	ctx, endFill := disk.WithFill(ctx, v.Bytes)
	defer endFill()
	file, err := r.fetchVolumeContent(ctx)
	if err != nil {
		return err
	}
	h, err := r.storageHostFor(ctx, r.op.To, pool)
	if err != nil {
		return err
	}
	name := disk.MovedName(v.UUID, hypervisor.DiskVolume, 0, hostwork.NewToken(), v.Format)
	if err := r.commitStep(ctx, state.StepFilling+name); err != nil {
		return err
	}
	var made hypervisor.Volume
	if file == nil {
		made, err = disk.EnsureVolume(ctx, h, pool, disk.Volume{Name: name, Format: v.Format, Bytes: v.Bytes})
	} else {
		made, err = file.Fill(ctx, h, pool, name, v.Bytes, r.reporter().TransferProgress("filling "+v.Address.Short()))
	}
	if r.warnIfExposed(made); err == nil && file != nil {
		file.Discard()
	}
	return err
}

// imageToClone returns the image of a new volume if the volume is to be its clone, or else nil. A volume is never an
// overlay, which would need its image wherever it goes.
func (r *Runner) imageToClone() *spec.Image {
	want, traits := r.desired.Index.Volumes[r.op.Volume.Address], r.op.Volume.Pool.Traits()
	if want == nil || want.Disk != "" || !traits.Clones || traits.Overlays {
		return nil
	}
	return r.desired.Index.Images[want.Image]
}

func (r *Runner) cloneVolume(ctx context.Context, image *spec.Image) error {
	v := r.op.Volume
	at := disk.At(r.op.To, v.Pool, disk.MovedName(v.UUID, hypervisor.DiskVolume, 0, hostwork.NewToken(), v.Format))
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	progress := r.reporter().TransferProgress("image " + image.Name)
	got, err := r.env.Images.EnsureImage(ctx, h, at.Pool, r.pinDigest(*image), progress)
	if r.noteUpload(at.Host, v.Pool, image.Address, got); err != nil {
		return err
	}
	if got.Bytes > v.Bytes {
		return volumeTooSmall(v, string(image.Address), got.Bytes)
	}
	if err := r.commitStep(ctx, state.StepFilling+at.Name); err != nil {
		return err
	}
	return r.createDisk(ctx, at, v.Format, v.Bytes, got)
}

// fetchVolumeContent returns the disk that the volume's block names, or nil if that is blank.
func (r *Runner) fetchVolumeContent(ctx context.Context) (*disk.File, error) {
	if r.op.Kind == "" {
		return nil, nil
	}
	v := r.op.Volume
	want := r.desired.Index.Volumes[v.Address]
	var image spec.Image
	switch {
	case want != nil && want.HasFile():
		image = want.File()
	case want != nil && r.wantedImage(want.Image) != nil:
		image = r.pinDigest(*r.wantedImage(want.Image))
	default:
		return nil, fmt.Errorf("%w: the image or source of %s is not in the spec any more", ErrInvalid, v.Address)
	}
	file, err := r.env.Images.FetchDisk(ctx, image, want.Disk, r.reporter().TransferProgress(disk.Title(image)))
	switch {
	case errors.Is(err, disk.ErrBlank):
		return nil, nil
	case err != nil:
		return nil, err
	case file.VirtualSize > v.Bytes:
		return nil, volumeTooSmall(v, cmp.Or(string(want.Image), image.FileName()), file.VirtualSize)
	}
	return &file, nil
}

func volumeTooSmall(v *state.Volume, image string, needed int64) error {
	return fmt.Errorf("%w: %s has %d MiB, and its disk in %s needs size = \"%dMiB\"",
		ErrInvalid, v.Address, v.Bytes/mib, image, (needed+mib-1)/mib)
}

func labelFilledVolume(ctx context.Context, r *Runner) error {
	v, names := *r.op.Volume, r.op.FilledFiles()
	v.Path, r.op.Volume = disk.Named(r.op.To, disk.HostPool(v.Pool), names[len(names)-1]).Path(), &v
	return labelVolume(ctx, r)
}

// warnOfOmissions warns of the parts of a newly uploaded image's machine that are not imported. A plan can't know that
// for a download, and a server's has no reader.
func (r *Runner) warnOfOmissions(image *spec.Image, got Image) {
	if !got.Uploaded || got.Origin == nil {
		return
	}
	for _, o := range got.Origin.Omissions(r.desired.Spec, image) {
		r.warn(strings.TrimSpace(o.Detail + "\n" + o.Paste))
	}
}
