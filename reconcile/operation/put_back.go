package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// putBackSteps make the files again that a guest needs to start, and that hold none of its data. They keep their
// paths, so there is nothing to undo. A running guest goes on with the deleted files that it has open.
func putBackSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: "files", Does: "Create the config drive and the swap, if they are gone.", Do: putBlankFilesBack},
		{Name: "image", Does: "Upload each image that is gone, under the name that its overlay has for it.",
			Do: func(ctx context.Context, r *Runner) error { return r.putImagesBack(ctx, r.inst) }},
	}
}

func putBlankFilesBack(ctx context.Context, r *Runner) error {
	for _, d := range r.journal().Disks(hypervisor.DiskConfig, hypervisor.DiskSwap) {
		if !r.inst.PoolOf(d).Traits().Files {
			continue
		}
		if err := r.remakeIfLost(ctx, d); err != nil {
			return err
		}
		if d.Role == string(hypervisor.DiskConfig) && r.isCommitted(stepBlankingPrefix+d.Path) {
			if err := rewriteConfigDrive(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// putImagesBackForStart keeps a guest from booting on an image that is gone or half put back. Not every start follows
// a look at the pool: an evacuation doesn't, and a disk in the trash isn't looked at.
func (r *Runner) putImagesBackForStart(ctx context.Context, host spec.Address) error {
	inst := r.inst
	switch {
	case r.op.Action == state.Create && r.op.Kind != state.Undelete, r.env.Record.State().Level < state.LevelDrift:
		return nil
	case r.journal().UndoCause() != nil || r.op.Phase == state.Revoking:
		// The guest ran on it, and an undo waits for no pool, unless the image may have been replaced since.
		if host != inst.Host || !slices.ContainsFunc(inst.Disks, func(d state.Disk) bool {
			return !d.Found && d.MayStandOnImage() && r.mayBeHalfPutBack(disk.At(host, inst.PoolOf(d), d.Path))
		}) {
			return nil
		}
	case host != inst.Host:
		inst = new(r.migratedInstance())
	}
	return r.putImagesBack(ctx, inst)
}

// putImagesBack puts back the cached images that the disks of inst stand on, where they aren't intact.
func (r *Runner) putImagesBack(ctx context.Context, inst *state.Instance) error {
	for _, d := range inst.Disks {
		at := disk.At(inst.Host, inst.PoolOf(d), d.Path)
		if d.Found || !d.MayStandOnImage() || !disk.TraitsOf(at.Pool).Overlays {
			continue
		}
		// The pool's last scan is enough to show that all is well.
		base, err := r.findLostImage(hypervisor.WithMaxAge(ctx, time.Hour), at)
		if base.Name != "" {
			base, err = r.findLostImage(ctx, at)
		} else if hypervisor.IsPoolSilent(err) && r.mayBeHalfPutBack(at) {
			return fmt.Errorf("an image in %s may be only partly put back, which can't be checked now: %w", at.Pool.Path, err)
		} else if r.op.Action != state.PutBack && (!isUnanswered(err) || hypervisor.FailedSubdriver(err) != "") {
			continue // QEMU needs neither a pool nor libvirt's storage driver, and says itself what it lacks.
		}
		if base.Name != "" {
			err = r.putImageBack(ctx, inst, d, base)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mayBeHalfPutBack reports whether the record knows of an unfinished attempt to put back an image beside an overlay.
// QEMU wouldn't notice that such an image is incomplete.
func (r *Runner) mayBeHalfPutBack(overlay disk.Ref) bool {
	st := r.env.Record.State()
	for _, op := range st.Operations.All() {
		if op.Action != state.PutBack || op.Phase == state.Done || op.Phase == state.Pending {
			continue
		}
		in, ok := st.Instances.Get(string(op.Instance))
		if ok && (in.Host == overlay.Host || overlay.Pool.Shared) &&
			slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return in.PoolOf(d).Dir() == overlay.Pool.Path }) {
			return true
		}
	}
	return false
}

// findLostImage returns the cached image that backs an overlay, if that isn't intact. Otherwise the Ref is zero. The
// start itself says best that the overlay is missing.
func (r *Runner) findLostImage(ctx context.Context, overlay disk.Ref) (disk.Ref, error) {
	h, err := r.storageHostFor(ctx, overlay.Host, overlay.Pool)
	if err != nil {
		return disk.Ref{}, err
	}
	v, err := overlay.Get(ctx, h)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return disk.Ref{}, nil
	}
	base := overlay.Backing(v)
	if digest, _ := disk.KeyOf(base.Name); err != nil || digest == "" || base.Pool != overlay.Pool {
		return disk.Ref{}, err
	}
	if intact, err := disk.IsIntact(ctx, h, base); err != nil || intact {
		return disk.Ref{}, err
	}
	return base, nil
}

// putImageBack tries the sources of the image that backs d, and then its copies in other pools.
func (r *Runner) putImageBack(ctx context.Context, inst *state.Instance, d state.Disk, base disk.Ref) error {
	h, err := r.storageHostFor(ctx, base.Host, base.Pool)
	if err != nil {
		return err
	}
	defer delete(r.claimChecked, base.Host) // An upload takes long enough for the host to change hands.
	digest, owner := disk.KeyOf(base.Name)
	if digest == disk.ShortKey(inst.ImageDigest) {
		digest = inst.ImageDigest
	}
	var flaws []string
	progress, images := r.transferProgress("putting back "+base.Name), r.imagesWith(inst, digest, owner)
	for _, image := range images {
		err := r.env.Images.PutBack(ctx, h, base, disk.Original{Digest: digest, Image: &image}, progress)
		if !errors.Is(err, ErrImage) {
			return err
		}
		flaws = append(flaws, err.Error())
	}
	isConverted := slices.ContainsFunc(images, func(image spec.Image) bool { return image.IsConverted() })
	for _, from := range r.otherCopies(base, digest, owner) {
		file, err := r.readCopy(ctx, from)
		if isConverted { // Its digest is that of its source, so only its name and its marker vouch for it.
			file.Digest = digest
		}
		if err == nil {
			err = r.env.Images.PutBack(ctx, h, base, disk.Original{Digest: digest, File: file}, progress)
			if !errors.Is(err, ErrImage) {
				return err
			}
		} else if isAnyOf(err, ErrLost, ErrAborted) || ctx.Err() != nil {
			return err
		}
		flaws = append(flaws, fmt.Sprintf("the copy on %s: %v", r.hostName(from.Host), err))
	}
	power, _ := r.power(ctx, base.Host) // It only chooses the advice.
	return fmt.Errorf("%w: %s is gone from %s, and novaplan has no other copy (%s). Add an image block whose source "+
		"has %s, and apply. %s", ErrInvalid, base.Path(), r.hostName(base.Host), strings.Join(flaws, "; "), digest,
		planner.AdviseWithoutBase(r.env.Record.State(), inst, d, power.Active()))
}

// imagesWith returns the images of one stack that may have a digest: the blocks that are known to, and the source that
// an instance was built from, which this controller may have cached.
func (r *Runner) imagesWith(inst *state.Instance, digest, owner string) (all []spec.Image) {
	for _, image := range r.desired.Spec.Images {
		isOwn := image.Content() == "" && (image.Address == inst.Image || image.Address == inst.Rescue)
		if (isOwn || image.Content() == digest) && disk.OwnerOf(image.Address) == owner &&
			image.Location != spec.SnapshotLocation {
			if spec.IsURL(image.Location) {
				image.Digest = digest // Otherwise it is whatever its server sends now.
			}
			all = append(all, image)
		}
	}
	former := spec.Image{
		Address: inst.Image, Name: inst.Image.Short(), Location: inst.ImageSource, Checksum: inst.ImageChecksum,
		Digest: digest,
	}
	former.Format, former.Compression = spec.FormatOfName(former.Location)
	if former.Format == "" {
		former.Format = inst.Pool.Traits().Format
	}
	if inst.ImageDigest == digest && former.Location != "" && former.Location != spec.SnapshotLocation &&
		!slices.ContainsFunc(all, func(image spec.Image) bool { return image.Location == former.Location }) {
		all = append(all, former)
	}
	return all
}

// otherCopies returns the recorded files that may have the content of a cached image: its copies in other pools or
// under other names, and the snapshot that it is a copy of.
func (r *Runner) otherCopies(base disk.Ref, digest, owner string) (all []disk.Ref) {
	st := r.env.Record.State()
	add := func(host spec.Address, pool state.Pool, file string) {
		if pool.Shared {
			host = base.Host
		}
		if at := disk.At(host, pool, file); at != base && pool.Traits().Files && st.HostMode(host) != spec.ModeFenced {
			all = append(all, at)
		}
	}
	for _, image := range st.Images.All() {
		if disk.IsSameCopy(image.Volume, base.Name) {
			add(image.Host, image.Pool, image.Volume)
		}
	}
	for _, s := range st.Snapshots.All() {
		if s.Digest == digest && disk.OwnerOf(s.Address) == owner {
			add(s.Host, s.Pool, s.Disk.Path)
		}
	}
	return all
}

// readCopy reads a whole file for its digest, and returns it as the source of an upload.
func (r *Runner) readCopy(ctx context.Context, from disk.Ref) (disk.File, error) {
	h, err := r.storageHostFor(ctx, from.Host, from.Pool)
	if err != nil {
		return disk.File{}, err
	}
	v, err := from.Get(ctx, h)
	if err != nil {
		return disk.File{}, err
	}
	if digest, _ := disk.KeyOf(from.Name); digest != "" {
		if intact, err := disk.IsIntact(ctx, h, from); err != nil || !intact {
			return disk.File{}, errors.Join(errors.New("it may be incomplete"), err)
		}
	}
	return transfer.ReadAsImage(ctx, h, transfer.File{At: from, Volume: v}, r.transferProgress("reading "+from.Name))
}
