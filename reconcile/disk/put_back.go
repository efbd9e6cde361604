package disk

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// An overlay names its backing file, so a cached image that somebody has deleted must return under the same name.
// libvirt can't rename a complete upload into place. The slot's marker therefore says that the volume is incomplete
// from before it is created until it is verified, and no guest is started on it meanwhile.

// Original is a source from which a cached image is put back: Image if that is set, and otherwise File.
type Original struct {
	Digest string // the whole digest that the source must have
	Image  *spec.Image
	File   File
}

// slotAt returns the slot of a cached image's volume.
func slotAt(host Host, at Ref) slot {
	return slot{host: host, pool: at.Pool, volume: at.Name, marker: MarkerOf(at.Name)}
}

// MarkerOf returns the name of the marker of a cached image's volume.
func MarkerOf(volume string) string { return strings.TrimSuffix(volume, path.Ext(volume)) + ".ok" }

// IsSameCopy reports whether two volumes are cached images of one stack, with the same digest and format.
func IsSameCopy(a, b string) bool {
	digestA, ownerA := KeyOf(a)
	digestB, ownerB := KeyOf(b)
	return digestA != "" && digestA == digestB && ownerA == ownerB && path.Ext(a) == path.Ext(b)
}

// IsIntact reports whether a cached image is there, and known to be complete.
func IsIntact(ctx context.Context, host Host, at Ref) (bool, error) {
	state, v, err := slotAt(host, at).observe(ctx)
	return state == slotComplete || state == slotRetired && v.Name != "", err
}

// FindLostImage returns the cached image that an overlay stands on, unless that is intact.
func FindLostImage(ctx context.Context, h hypervisor.Host, overlay Ref) (Ref, error) {
	v, err := overlay.Get(ctx, h)
	for n := 0; err == nil && StandsOnBase(v) && n <= state.MaxBases; n++ {
		v, err = overlay.Backing(v).Get(ctx, h)
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		return Ref{}, nil
	}
	base := overlay.Backing(v)
	if digest, _ := KeyOf(base.Name); err != nil || digest == "" || base.Pool != overlay.Pool {
		return Ref{}, err
	}
	if intact, err := IsIntact(ctx, h, base); err != nil || intact {
		return Ref{}, err
	}
	return base, nil
}

// OverlaysOf returns the disks of an instance that may stand on a cached image.
func OverlaysOf(in *state.Instance) iter.Seq2[state.Disk, Ref] {
	return func(yield func(state.Disk, Ref) bool) {
		for _, d := range in.Disks {
			at := At(in.Host, in.PoolOf(d), d.Path)
			if !d.Found && d.MayStandOnImage() && TraitsOf(at.Pool).Overlays && !yield(d, at) {
				return
			}
		}
	}
}

// CheckImagesWhole returns ErrImage if a guest stands on a cached image that isn't intact. It must pass before the
// guest's autostart is switched on, because libvirt reads no marker.
func CheckImagesWhole(ctx context.Context, h hypervisor.Host, in *state.Instance) error {
	for _, at := range OverlaysOf(in) {
		// The pool's last scan is enough to show that all is well.
		base, err := FindLostImage(hypervisor.WithMaxAge(ctx, time.Hour), h, at)
		if base.Name != "" {
			base, err = FindLostImage(ctx, h, at)
		}
		if err != nil {
			return err
		} else if base.Name != "" {
			return fmt.Errorf("%w: %s is gone or incomplete; an apply puts it back", ErrImage, base.Path())
		}
	}
	return nil
}

// PutBack fills the volume of a cached image again, unless it is intact. It may be repeated after any failure. Errors
// of the source wrap ErrImage.
func (i *Images) PutBack(ctx context.Context, host hypervisor.Host, at Ref, from Original, progress Progress) error {
	if key, _ := KeyOf(at.Name); key == "" || key != from.Digest && key != ShortKey(from.Digest) {
		return fmt.Errorf("%w: %s is no copy of %s", ErrImage, at.Name, from.Digest)
	}
	key, s := cacheKey{host: hypervisor.IdentityOf(host), path: at.Path()}, slotAt(host, at)
	if at.Pool.Shared {
		key.host = nil
	}
	done, err := i.Cache.refills.Lock(ctx, key)
	if err != nil {
		return err
	}
	defer done()
	if err := i.Cache.awaitMarker(ctx, s); err != nil {
		return err
	}
	if intact, err := IsIntact(ctx, host, at); err != nil || intact {
		return err
	}
	file, err := i.openOriginal(ctx, from, strings.TrimPrefix(path.Ext(at.Name), "."), progress)
	if err != nil {
		return err
	}
	return s.refill(ctx, file, progress)
}

// reserveIfNamed leaves a free slot to PutBack if an overlay names its volume, which was then deleted with its marker.
// What a failed upload left there would pass for the overlay's image.
func (s slot) reserveIfNamed(ctx context.Context) (reserved bool, err error) {
	overlay, err := FindOverlay(ctx, s.host, s.pool, s.volume)
	if err != nil || overlay == "" {
		return false, err
	}
	return true, s.createMarker(ctx, markerRefilling)
}

// awaitMarker settles a slot whose volume has no marker. Either that was deleted, or the slot is being uploaded anew.
func (c *Cache) awaitMarker(ctx context.Context, s slot) error {
	if state, _, err := s.observe(ctx); err != nil || state != slotUploading {
		return err
	}
	return c.awaitUpload(ctx, s)
}

// openOriginal returns the verified content of a source in the format that the overlays expect.
func (i *Images) openOriginal(
	ctx context.Context, from Original, format string, progress Progress,
) (file File, err error) {
	switch image := from.Image; {
	case image == nil:
		file = from.File
	case format == "raw" && image.Format == "raw" && !image.IsConverted(): // Prepare might convert it.
		file, err = i.Source.Fetch(ctx, *image, progress)
	default:
		file, err = i.Prepare(ctx, *image, progress)
	}
	switch {
	case err != nil:
		return File{}, err
	case file.Digest != from.Digest:
		return File{}, fmt.Errorf("%w: it has other content by now", ErrChecksum)
	case file.Format != format:
		return File{}, fmt.Errorf("%w: it is %s, and the disk needs it as %s", ErrFormat, file.Format, format)
	}
	return file, nil
}

// refill uploads a file into a slot that was used before.
func (s slot) refill(ctx context.Context, file File, progress Progress) error {
	space, err := s.host.EnsurePool(ctx, s.pool)
	if err != nil {
		return err
	}
	_, remains, err := s.observe(ctx)
	if err != nil {
		return err
	}
	if file.Size > space.Available+remains.Allocated { // A full pool would stop the guests that still run.
		return lackOfRoom(s.pool, file, space.Available)
	}
	if err := s.advanceMarker(ctx, markerRefilling); err != nil {
		return err
	}
	volume := hypervisor.VolumeSpec{Name: s.volume, Format: file.Format, Bytes: file.VirtualSize}
	if _, err := s.host.CreateVolume(ctx, s.pool, volume); err != nil && !errors.Is(err, hypervisor.ErrExists) {
		return err
	}
	if err := s.fillVolume(ctx, file, progress); err != nil {
		return err
	}
	if err := file.checkUnchanged(); err != nil {
		return err
	}
	if v, err := s.host.GetVolume(ctx, s.pool, s.volume); err != nil {
		return err
	} else if err := s.checkVolume(v, file); err != nil {
		return err
	}
	return s.advanceMarker(ctx, markerComplete)
}

// advanceMarker gives the slot a status, by creating its marker or by growing it to the next size that says so. Each
// refill gets a new size, because the call that would complete an earlier one may still arrive.
func (s slot) advanceMarker(ctx context.Context, status int64) error {
	marker, err := s.host.GetVolume(ctx, s.pool, s.marker)
	if err == nil && status == markerRefilling && IsRefillingMarker(marker.Bytes) {
		return s.host.ResizeVolume(ctx, s.pool, s.marker, marker.Bytes+markerCycle)
	}
	if errors.Is(err, hypervisor.ErrNotFound) {
		if err = s.createMarker(ctx, status); err == nil { // Another process may have been first.
			marker, err = s.host.GetVolume(ctx, s.pool, s.marker)
		}
	}
	if err != nil || statusOf(marker.Bytes) == status {
		return err
	}
	more := (status - statusOf(marker.Bytes) + markerCycle) % markerCycle
	return s.host.ResizeVolume(ctx, s.pool, s.marker, marker.Bytes+more)
}
