package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// createSteps build an instance and start it. A failure leaves nothing behind but the image; see UploadedImage.
func createSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the host's claim, and that no other domain has the instance's UUID.",
			Is: checkNotForeign, Do: doNothing},
		secondHostStep(),
		{Name: "fit", Does: "Choose a virtualisation type, machine type and CPU with which the guest can move.",
			Do: choosePlatformOnce},
		{Name: "image", Does: "Upload the image and any ISOs to the host's pool, unless they are cached there.",
			Is: wasDefined, Do: ensureImage},
		{Name: "disks", Does: "Create the root overlay and the ephemeral and swap disks.", Is: wasDefined,
			Do: createDisks, Undo: retireFiles},
		{Name: "config-drive", Does: "Write the config drive.", Is: wasDefined, Do: createConfigDrive,
			Undo: retireFiles},
		{Name: "define", Does: "Define the domain with its stamp.",
			Is: isDefined, Do: defineDomain, Undo: removeOwnDomain, Committed: true},
		{Name: "start", Does: "Verify leadership and start the guest.", Is: isStartedIfWanted, Do: startGuest},
		{Name: "verify", Does: "Verify that the guest is running.", Is: isStartedIfWanted,
			Do: (func(ctx context.Context, r *Runner) error { return r.ensureRunning(ctx) })},
	}
}

// doNothing is the Do of a step that only checks.
func doNothing(context.Context, *Runner) error { return nil }

// checkNotForeign fails unless the host is ours and any domain there with the instance's UUID is ours too.
func checkNotForeign(ctx context.Context, r *Runner) (bool, error) {
	if _, err := r.claimedHost(ctx, r.inst.Host); err != nil {
		return false, err
	}
	_, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	return err == nil, err
}

// wasDefined reports whether the step "define" was committed. Earlier steps must not be repeated then, because the
// disks may hold the guest's data.
func wasDefined(_ context.Context, r *Runner) (bool, error) { return r.isCommitted("define"), nil }

func choosePlatformOnce(ctx context.Context, r *Runner) error {
	if r.isCommitted("define") {
		return nil
	}
	if r.inst.CreatedAt.IsZero() {
		r.inst.CreatedAt = time.Now().UTC()
	}
	if len(r.op.Tried) > 0 { // The platform was chosen for another host.
		r.inst.VirtType, r.inst.Arch, r.inst.Machine, r.inst.CPU = "", "", "", ""
	}
	if r.inst.Pool.Path == "" {
		r.inst.Pool.Path = state.DefaultPool
	}
	return r.choosePlatform(ctx)
}

// ensureImageOn makes an image of the spec available in the instance's pool on a host. A snapshot is taken from its
// recorded location.
func (r *Runner) ensureImageOn(ctx context.Context, to, address spec.Address) (got Image, err error) {
	defer func() { r.noteUpload(to, r.inst.Pool, address, got) }()
	image := r.wantedImage(address)
	if image == nil {
		return Image{}, fmt.Errorf("%w: %s, the image of %s, is not in the spec any more",
			ErrInvalid, address, r.inst.Address)
	}
	h, err := r.storageHostFor(ctx, to, r.cachePool())
	if err != nil {
		return Image{}, err
	}
	if s, ok := r.env.Record.State().Snapshots.Get(string(image.Address)); ok {
		if !s.IsImage() { // Guests stand on a copy of a part, so that the snapshot can change its files.
			return r.cacheSnapshot(ctx, h, to, s)
		}
		return r.ensureSnapshotImage(ctx, to, s)
	}
	got, err = r.bringImage(ctx, h, r.pinDigest(*image))
	if errors.Is(err, ErrImage) || errors.Is(err, hypervisor.ErrNoSpace) {
		if earlier, ok := r.findEarlierImage(ctx, h, to, r.pinDigest(*image)); ok {
			return earlier, nil
		}
	}
	r.warnOfOmissions(image, got)
	return got, err
}

// noteUpload records an uploaded image if it is a tenant's, or if no overlay will show that it is ours.
func (r *Runner) noteUpload(host spec.Address, pool state.Pool, image spec.Address, got Image) {
	if got.Uploaded && (image.Tenant() != "" || !pool.Traits().Overlays) && r.env.Uploaded != nil {
		r.env.Uploaded(&state.CachedImage{Host: host, Pool: pool.ImagePool(), Volume: disk.NameOf(got.Path)})
	}
}

// pinDigest pins an image that has a URL but no checksum to the content that other instances got from the same URL,
// whatever its server sends now.
func (r *Runner) pinDigest(image spec.Image) spec.Image {
	if image.Content() == "" && image.Checksum == "" && spec.IsURL(image.Location) {
		image.Digest = r.env.Record.State().FetchedFrom(image.Location, image.Address.Tenant())
	}
	return image
}

func ensureImage(ctx context.Context, r *Runner) error {
	var got Image // The root disk of a blank instance has no backing file.
	if r.inst.Image != "" {
		var err error
		if got, err = r.ensureImageOn(ctx, r.inst.Host, r.inst.Image); err != nil {
			return err
		}
	}
	if got.Uploaded {
		r.uploaded = &state.CachedImage{Host: r.inst.Host, Pool: r.inst.Pool.ImagePool(), Volume: disk.NameOf(got.Path)}
	}
	r.inst.ImageDigest = got.Digest
	root := r.inst.Size.DiskMiB * mib
	if root == 0 { // The disk is as large as the image, whose size is only known now.
		root = got.Bytes
		r.inst.Size.DiskMiB = (got.Bytes + mib - 1) / mib
	}
	if root < got.Bytes {
		return fmt.Errorf("%w: %s needs a root disk of %d MiB, flavor %s has %d", ErrImage, r.inst.Image.Short(),
			(got.Bytes+mib-1)/mib, r.inst.Flavor.Short(), r.inst.Size.DiskMiB)
	}
	r.inst.Disks = append(r.journal().NewDisks(root), r.inst.AttachedVolumes()...)
	r.backing = got
	_, err := r.loadDrives(ctx, r.inst)
	return err
}

// UploadedImage returns the image that a create had to upload, or nil. An undo doesn't delete it, because other
// operations may be about to use it.
func (r *Runner) UploadedImage() *state.CachedImage { return r.uploaded }

func createDisks(ctx context.Context, r *Runner) error {
	for _, d := range r.journal().Disks(hypervisor.DiskRoot, hypervisor.DiskEphemeral, hypervisor.DiskSwap) {
		var image Image
		if d.Role == string(hypervisor.DiskRoot) {
			image = r.backing
		}
		if err := r.ensureVolume(ctx, d, image); err != nil {
			return fmt.Errorf("disk %s: %w", disk.NameOf(d.Path), err)
		}
	}
	return nil
}

func createConfigDrive(ctx context.Context, r *Runner) error {
	kind := r.newDriveKind()
	if kind.Type == spec.NoConfigDrive {
		r.noteFirstBoot()
	}
	content, err := r.driveContent(kind, r.inst.Host)
	if err != nil {
		return fmt.Errorf("%w: config drive: %w", ErrInvalid, err)
	}
	if content == nil {
		return nil
	}
	drive := r.journal().NewDisk(hypervisor.DiskConfig, content.Size())
	if err := r.writeVolume(ctx, drive, content); err != nil {
		return fmt.Errorf("config drive: %w", err)
	}
	r.setConfigDrive(r.withDriveType(drive))
	r.noteFirstBoot()
	return nil
}

// writeVolume creates a volume of the instance with the given content, overwriting whatever an earlier run wrote.
func (r *Runner) writeVolume(ctx context.Context, d state.Disk, content *io.SectionReader) error {
	if err := r.ensureVolume(ctx, d, Image{}); err != nil {
		return err
	}
	at := r.refOf(r.inst.Host, d)
	h, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	return at.WriteFile(ctx, h, content)
}

func isDefined(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	return err == nil && d != nil && r.isCommitted("define") &&
		(mutant.DropGeneration || d.Stamp.Generation == r.inst.Generation), err
}

func defineDomain(ctx context.Context, r *Runner) error {
	def, err := r.definitionOn(ctx, r.inst)
	if err != nil {
		return err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	err = r.sendDefinition(ctx, h, def)
	if errors.Is(err, hypervisor.ErrExists) {
		return fmt.Errorf("%w: a domain named %s is there already, with another UUID: %w", ErrForeign, def.Name, err)
	}
	return err
}

// sendDefinition defines a domain. The record notes a call without an answer, which may take effect late.
func (r *Runner) sendDefinition(ctx context.Context, h hypervisor.Host, def hypervisor.Definition) error {
	err := h.DefineDomain(ctx, def)
	if errors.Is(err, hypervisor.ErrUnknown) {
		return cmp.Or(r.commitOnce(ctx, state.StepUnanswered), err)
	}
	return err
}

func removeOwnDomain(ctx context.Context, r *Runner) error {
	return r.removeDomain(ctx, r.inst.Host, r.inst.Generation)
}

// isStartedIfWanted reports whether the guest is running or is meant to be off.
func isStartedIfWanted(ctx context.Context, r *Runner) (bool, error) {
	if r.inst.Stopped || r.recordedStop() != nil {
		return true, nil
	}
	d, err := r.requireDomain(ctx)
	return err == nil && d.Power == hypervisor.PowerRunning, err
}

func startGuest(ctx context.Context, r *Runner) error { return r.startDomain(ctx) }
