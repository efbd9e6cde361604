package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// mediumFormat is the format in which hosts keep ISOs.
const mediumFormat = disk.FileFormat

// definitionOn is definition with the instance's setup. It first brings the media into the pool on inst's host, and
// notes their digests in inst.
func (r *Runner) definitionOn(ctx context.Context, inst *state.Instance) (hypervisor.Definition, error) {
	def, err := r.definitionWithSetup(ctx, inst)
	if err == nil {
		err = r.openRawPools(ctx, inst.Host, inst)
	}
	if err != nil {
		return def, err
	}
	err = r.checkDefinable(ctx, inst)
	def.DropEdits, def.Edits = r.dropsEdits(), r.travellingEdits(inst)
	return def, err
}

func (r *Runner) definitionWithSetup(ctx context.Context, inst *state.Instance) (hypervisor.Definition, error) {
	if inst.Setup == nil {
		return r.definition(inst)
	}
	drives, err := r.loadDrives(ctx, inst)
	if err != nil {
		return hypervisor.Definition{}, err
	}
	def, err := r.definition(inst)
	def.Drives, def.Patch = drives, hypervisorEdits(inst.Setup)
	for _, device := range inst.Setup.Boot {
		def.Boot = append(def.Boot, hypervisor.BootDevice(device))
	}
	if recorded, ok := r.instanceIn(r.env.Record.State()); ok && inst.Found != nil {
		def.Patched = hypervisorEdits(recorded.Setup)
	}
	return def, err
}

func hypervisorEdits(s *state.Setup) (edits []hypervisor.XMLEdit) {
	for _, e := range s.OrNone().Patch {
		edits = append(edits, hypervisor.XMLEdit(e))
	}
	return edits
}

// loadDrives returns the drives of inst with the paths that their media have on its host.
func (r *Runner) loadDrives(ctx context.Context, inst *state.Instance) (drives []hypervisor.Drive, err error) {
	setup := inst.Setup.OrNone()
	if len(setup.Drives) == 0 {
		return nil, nil
	}
	setup.Drives = slices.Clone(setup.Drives)
	for i := range setup.Drives {
		d := &setup.Drives[i]
		var got Image
		if !d.IsEmpty() {
			if got, err = r.ensureMedium(ctx, inst.Host, *d); err != nil {
				return nil, err
			}
			d.Medium.Digest = got.Digest
		}
		drives = append(drives, hypervisor.Drive{Slot: d.Slot, Path: got.Path})
	}
	inst.Setup = &setup
	return drives, nil
}

// ensureMedium returns a drive's medium in the pool of a host. It tries that pool's cache, then the controller's copy,
// then the pool that a migrating guest comes from, and only then a download.
func (r *Runner) ensureMedium(ctx context.Context, to spec.Address, d state.Drive) (Image, error) {
	h, err := r.storageHostFor(ctx, to, r.cachePool())
	if err != nil {
		return Image{}, err
	}
	if d.Medium.Digest != "" {
		got, err := r.findMedium(ctx, h, to, d)
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return got, err
		}
	}
	defer r.base.DoubtClaim(to) // An upload takes long enough for the host to change hands.
	var there Image
	fetching := ctx
	if r.op.Action == state.Migrate && !r.op.Kind.FromDead() {
		if found, err := r.findSourceMedium(ctx, d); err == nil {
			there, fetching = found, withoutDownloads(ctx)
		}
	}
	got, err := r.fetchMedium(fetching, to, d)
	if errors.Is(err, ErrImage) && there.Path != "" {
		from := disk.Named(r.op.From, r.cachePool(), disk.NameOf(there.Path))
		got, err = r.copyBase(ctx, h, from, hypervisor.Volume{Format: mediumFormat, Bytes: there.Bytes}, d.Medium.Image)
	}
	if err == nil && got.Uploaded && r.uploaded == nil && r.op.Action == state.Create {
		r.uploaded = &state.CachedImage{Host: to, Pool: r.inst.Pool.ImagePool(), Volume: disk.NameOf(got.Path)}
	}
	return got, err
}

// findMedium returns a drive's medium if the pool on a host has it. A guest that has had it there since an earlier
// version keeps that version's file.
func (r *Runner) findMedium(ctx context.Context, h hypervisor.Host, at spec.Address, d state.Drive) (Image, error) {
	got, err := r.env.Images.Find(ctx, h, r.cachePool(), spec.CacheKey(d.Medium.Image, d.Medium.Digest), mediumFormat)
	in, recorded := r.instanceIn(r.env.Record.State())
	if !errors.Is(err, hypervisor.ErrNotFound) || !recorded || in.Phase == state.Building ||
		state.PoolKey(in.Host, in.Pool) != state.PoolKey(at, r.inst.Pool) {
		return got, err
	}
	for _, had := range in.Setup.OrNone().Drives {
		if had.Medium.Digest == d.Medium.Digest {
			got, err = r.env.Images.Find(ctx, h, r.cachePool(), disk.ShortKey(d.Medium.Digest), mediumFormat)
			got.Digest = d.Medium.Digest
		}
	}
	return got, err
}

// fetchMedium uploads the image of the spec that has a drive's content.
func (r *Runner) fetchMedium(ctx context.Context, to spec.Address, d state.Drive) (Image, error) {
	candidates := []spec.Address{d.Medium.Image}
	if want := r.desired.Index.Instances[r.inst.Address]; want != nil {
		for _, block := range want.CDROMs { // The image's block may have another name by now.
			candidates = append(candidates, block.Image)
		}
	}
	for _, address := range candidates {
		if image := r.wantedImage(address); image != nil && r.env.Record.State().Holds(d, image) {
			got, err := r.ensureImageOn(ctx, to, address)
			if err == nil && d.Medium.Digest != "" && got.Digest != d.Medium.Digest {
				err = fmt.Errorf("%w: %s has other content than the medium of %s: write its checksum",
					ErrImage, address, r.inst.Address)
			}
			return got, err
		}
	}
	return Image{}, fmt.Errorf("%w: %s, which is in a drive of %s, is neither on %s nor in the spec any more",
		ErrImage, d.Medium.Image, r.inst.Address, r.hostName(to))
}

func (r *Runner) findSourceMedium(ctx context.Context, d state.Drive) (Image, error) {
	source, err := r.storageHostFor(ctx, r.op.From, r.cachePool())
	if err != nil {
		return Image{}, err
	}
	return r.findMedium(ctx, source, r.op.From, d)
}

// bringMedia makes the media available at the destination of a live migration, which copies no read-only file. It
// returns those that have another path there.
func (r *Runner) bringMedia(ctx context.Context) (renames []hypervisor.DiskRename, err error) {
	for _, d := range r.inst.Setup.OrNone().Drives {
		if d.IsEmpty() {
			continue
		}
		to, err := r.ensureMedium(ctx, r.op.To, d)
		if err != nil {
			return nil, err
		}
		files, err := r.sourceMediumFiles(ctx, d)
		if err != nil {
			return nil, err
		}
		for _, from := range files {
			if from != to.Path {
				renames = append(renames, hypervisor.DiskRename{From: from, To: to.Path})
			}
		}
	}
	return renames, nil
}

// sourceMediumFiles returns the paths by which the source's definitions may name a drive's medium. A guest whose disks
// moved to another pool while it ran still has the medium in the old one.
func (r *Runner) sourceMediumFiles(ctx context.Context, d state.Drive) ([]string, error) {
	domain, err := r.requireDomain(ctx)
	if err != nil {
		return nil, err
	}
	files := slices.DeleteFunc(slices.Clone(domain.Files()), func(file string) bool {
		return !disk.IsCopyOf(disk.NameOf(file), d.Medium.Digest)
	})
	cached, err := r.findSourceMedium(ctx, d)
	if errors.Is(err, hypervisor.ErrNotFound) {
		return files, nil
	}
	return append(files, cached.Path), err
}

// changeMediaStep inserts the media of the new definition into a running guest's drives. It has no undo, because the
// previous definition is gone by then.
func changeMediaStep() Step {
	return Step{
		Name: "media", Does: "Eject and insert the media of a running guest. Drives come and go at its next start.",
		Is: func(_ context.Context, r *Runner) (bool, error) { return r.op.Setup == nil, nil }, Do: changeMedia,
	}
}

func changeMedia(ctx context.Context, r *Runner) error {
	// A resumed run needs the digests for the record, even if the guest is off.
	wanted, err := r.loadDrives(ctx, r.inst)
	if err != nil {
		return err
	}
	d, err := r.requireDomain(ctx)
	if err != nil || !d.Power.Active() {
		return err
	}
	for _, has := range d.Drives {
		want := hypervisor.Drive{Slot: has.Slot}
		if i := slices.IndexFunc(wanted, func(w hypervisor.Drive) bool { return w.Slot == has.Slot }); i >= 0 {
			want = wanted[i]
		}
		if has == want {
			continue
		}
		err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
			return h.ChangeMedium(ctx, r.inst.UUID, want)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
