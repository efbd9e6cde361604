package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Cache uploads images into pools, once each. It is safe for concurrent use; several processes may
// fill one shared pool.
type Cache struct {
	opts    CacheOptions
	flights flightGroup[cacheKey, Image]
	turns   loop.Locks[cacheKey] // by pool and tenant
	refills loop.Locks[cacheKey] // by pool and volume
}

// CacheOptions configures a Cache. The zero value selects the defaults.
type CacheOptions struct {
	Poll  time.Duration // interval for polling another process's upload; 0 is 1 s
	Stall time.Duration // time without growth after which an upload counts as abandoned; 0 is 15 s
}

// cacheKey is one image in one pool. A shared pool is the same whichever host reaches it.
type cacheKey struct {
	host   any // see hypervisor.IdentityOf
	path   string
	digest string
	format string // An overlay that moves needs its backing file in the format that it had.
}

const mib = 1 << 20

// maxUploads is how many uploads EnsureImage starts before it fails.
const maxUploads = 3

// NewCache returns a cache of images in pools.
func NewCache(opts CacheOptions) *Cache {
	if opts.Poll == 0 {
		opts.Poll = time.Second
	}
	if opts.Stall == 0 {
		opts.Stall = 15 * time.Second
	}
	return &Cache{opts: opts}
}

// A slot is a pair of files that can hold an image in a pool: a volume, and a marker that gives the volume's status.
// Each slot is used only once, and an image moves on through as many slots as it needs:
//
//   - The process that creates the volume uploads the image into it.
//   - The marker is created once, and only EvictForGood deletes it. Its size marks the slot as complete or retired.
//     If two processes disagree, the first to create the marker wins.
//   - A volume is deleted only after its slot is seen to be retired. A delayed deletion therefore never hits a newer
//     volume of the same name.
//   - Evict retires the slot of a long-unused image by growing its marker.
//   - A volume that was deleted from outside is filled again under its name if overlays need it; see PutBack.
type slot struct {
	host           Host
	pool           hypervisor.Pool
	volume, marker string
	digest         string
}

// The size of a marker, in bytes, encodes the status of its slot. A marker only grows, so a late call can't bring an
// earlier status back, and the sizes repeat with the period markerCycle.
const (
	markerComplete  = sector
	markerRetired   = 2 * sector
	markerRefilling = 3 * sector
	markerCycle     = 3 * sector
)

// statusOf returns the status that the size of a marker encodes.
func statusOf(bytes int64) int64 { return (bytes-1)%markerCycle + 1 }

// IsRetiredMarker reports whether a marker of that size declares its image abandoned.
func IsRetiredMarker(bytes int64) bool { return statusOf(bytes) == markerRetired }

// IsRefillingMarker reports whether a marker of that size says that its image is being put back, and so is incomplete.
func IsRefillingMarker(bytes int64) bool { return statusOf(bytes) == markerRefilling }

// slotNames returns the names of the volume and the marker of an image's n-th slot.
func slotNames(key, format string, n int) (volume, marker string) {
	base := "np-image-" + strings.TrimPrefix(key, "sha256:")
	if n > 0 {
		base += "-" + strconv.Itoa(n)
	}
	return base + "." + format, base + ".ok"
}

// IsFirstUpload reports whether the volume of a cached image is the first that its pool has had of that image.
func IsFirstUpload(volume string) bool {
	return !strings.Contains(strings.TrimPrefix(volume, "np-image-"), "-")
}

func newSlot(host Host, pool hypervisor.Pool, key, format string, n int) slot {
	digest, _, _ := strings.Cut(key, "_")
	s := slot{host: host, pool: pool, digest: digest}
	s.volume, s.marker = slotNames(key, formatIn(pool, format), n)
	return s
}

// slotState is the observed state of a slot.
type slotState int

const (
	slotFree      slotState = iota // neither volume nor marker
	slotUploading                  // a volume without a marker
	slotComplete                   // a volume that is marked complete
	slotEmptied                    // marked complete, but the volume was deleted from outside
	slotRetired                    // marked retired, with or without a volume
	slotRefilling                  // marked as being put back, with or without a volume
)

// observe returns the slot's state, and its volume if there is one.
func (s slot) observe(ctx context.Context) (slotState, hypervisor.Volume, error) {
	marker, markerErr := s.host.GetVolume(ctx, s.pool, s.marker)
	if markerErr != nil && !errors.Is(markerErr, hypervisor.ErrNotFound) {
		return slotFree, hypervisor.Volume{}, markerErr
	}
	v, err := s.host.GetVolume(ctx, s.pool, s.volume)
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return slotFree, v, err
	}
	switch marked, exists := markerErr == nil, err == nil; {
	case marked && IsRetiredMarker(marker.Bytes):
		return slotRetired, v, nil
	case marked && IsRefillingMarker(marker.Bytes):
		return slotRefilling, v, nil
	case marked && exists:
		return slotComplete, v, nil
	case marked:
		return slotEmptied, v, nil
	case exists:
		return slotUploading, v, nil
	}
	return slotFree, v, nil
}

// Lookup returns the image if the pool has a complete copy, or else an error that wraps hypervisor.ErrNotFound.
func (c *Cache) Lookup(
	ctx context.Context, host Host, pool hypervisor.Pool, key, format string,
) (Image, error) {
	if len(key) < len("sha256:")+12 {
		return Image{}, fmt.Errorf("%w: digest %q", ErrImage, key)
	}
	for n := 0; ; n++ {
		s := newSlot(host, pool, key, format, n)
		state, v, err := s.observe(ctx)
		switch {
		case err != nil:
			return Image{}, err
		case state == slotComplete:
			return s.image(v), nil
		case state == slotFree:
			return Image{}, fmt.Errorf("volume %s: %w", s.volume, hypervisor.ErrNotFound)
		}
	}
}

func (s slot) image(v hypervisor.Volume) Image {
	return Image{Path: v.Path, Format: v.Format, Bytes: v.Bytes, Digest: s.digest}
}

// EnsureImage returns the image's volume in the pool, and uploads the file if necessary. A volume without a marker
// counts as another process's upload while it grows, and as abandoned once it stops growing.
func (c *Cache) EnsureImage(
	ctx context.Context, host Host, pool hypervisor.Pool, file File, progress Progress,
) (Image, error) {
	key := cacheKey{
		hypervisor.IdentityOf(host), pool.Path, spec.CacheKey(file.Of, file.Digest), formatIn(pool, file.Format),
	}
	if pool.Shared {
		key.host = nil
	}
	got, err := c.flights.do(ctx, key, progress, func(ctx context.Context, progress Progress) (Image, error) {
		if file.poolQuota != nil { // One upload at a time, so that each counts the ones before it.
			done, err := c.turns.Lock(ctx, cacheKey{host: key.host, path: key.path, digest: OwnerOf(file.Of)})
			if err != nil {
				return Image{}, err
			}
			defer done()
		}
		return c.ensure(ctx, host, pool, file, progress)
	})
	c.dropEarlierStages(ctx, host, pool, got)
	return got, err
}

// ensure tries the image's slots in order until one holds the image.
func (c *Cache) ensure(
	ctx context.Context, host Host, pool hypervisor.Pool, file File, progress Progress,
) (Image, error) {
	space, err := host.EnsurePool(ctx, pool)
	if err != nil {
		return Image{}, err
	}
	uploads, filled := 0, -1 // filled is the slot into which this call has uploaded
	for n := 0; ; {
		s := newSlot(host, pool, spec.CacheKey(file.Of, file.Digest), file.Format, n)
		state, v, err := s.observe(ctx)
		switch {
		case err != nil:
			return Image{}, err
		case state == slotComplete:
			image := s.image(v)
			image.Uploaded = n == filled
			return image, s.checkVolume(v, file)
		case state == slotEmptied, state == slotRefilling:
			n++
			continue
		case state == slotRetired:
			if err := s.deleteVolume(ctx); err != nil {
				return Image{}, err
			}
			if space, err = host.EnsurePool(ctx, pool); err != nil { // the deletion freed space
				return Image{}, err
			}
			n++
			continue
		case state == slotUploading:
			if err := c.awaitUpload(ctx, s); err != nil {
				return Image{}, err
			}
			if space, err = host.EnsurePool(ctx, pool); err != nil { // the other upload used space
				return Image{}, err
			}
			continue
		case file.Size > space.Available:
			return Image{}, lackOfRoom(pool, file, space.Available)
		}
		if reserved, err := s.reserveIfNamed(ctx); err != nil {
			return Image{}, err
		} else if reserved {
			continue
		}
		if uploads++; uploads > maxUploads {
			return Image{}, fmt.Errorf("volume %s: others keep changing it: %w", s.volume, hypervisor.ErrExists)
		}
		if err := s.upload(ctx, file, c.opts.Stall, progress); err == nil {
			filled = n
		} else if !errors.Is(err, hypervisor.ErrExists) {
			return Image{}, err
		}
	}
}

func lackOfRoom(pool hypervisor.Pool, file File, available int64) error {
	return fmt.Errorf("pool %s: the image takes %d MiB, and %d are free: %w",
		pool.Path, (file.Size+mib-1)/mib, available/mib, hypervisor.ErrNoSpace)
}

// checkVolume refuses a volume whose format or size doesn't match the image.
func (s slot) checkVolume(v hypervisor.Volume, file File) error {
	if v.Format != formatIn(s.pool, file.Format) || v.Bytes < file.VirtualSize {
		return fmt.Errorf("volume %s is %s of %d bytes, the image is %s of %d: delete it and its marker %s: %w",
			s.volume, v.Format, v.Bytes, file.Format, file.VirtualSize, s.marker, hypervisor.ErrExists)
	}
	return nil
}

// awaitUpload waits while another process's upload grows, and marks the slot if the upload stalls. A volume that backs
// an overlay must have been complete before its marker was lost, so it is marked complete again. Any other is retired.
func (c *Cache) awaitUpload(ctx context.Context, s slot) error {
	size, grown := int64(-1), time.Now()
	for {
		state, v, err := s.observe(ctx)
		if err != nil || state != slotUploading {
			return err
		}
		if now := s.measureUpload(ctx, v); now != size {
			size, grown = now, time.Now()
		} else if time.Since(grown) >= c.opts.Stall {
			break
		}
		if err := loop.Sleep(ctx, c.opts.Poll); err != nil {
			return err
		}
	}
	overlay, err := FindOverlay(ctx, s.host, s.pool, s.volume)
	if err != nil {
		return err
	}
	if overlay != "" {
		return s.createMarker(ctx, markerComplete)
	}
	return s.createMarker(ctx, markerRetired)
}

// upload creates the volume, fills it and marks the slot complete. ErrExists means that another process has taken or
// retired the slot meanwhile.
func (s slot) upload(ctx context.Context, file File, stall time.Duration, progress Progress) error {
	if err := checkShare(ctx, s.host, s.pool, file); err != nil {
		return err
	}
	volume := hypervisor.VolumeSpec{Name: s.volume, Format: formatIn(s.pool, file.Format), Bytes: file.VirtualSize}
	if _, err := s.host.CreateVolume(ctx, s.pool, volume); err != nil {
		if errors.Is(err, hypervisor.ErrNoSpace) || isRefusal(err) && s.hasUnmarkedVolume(ctx) {
			s.abandonUpload(ctx)
		}
		return err
	}
	err := s.checkNoTwin(ctx, file)
	if err == nil {
		err = s.fillCached(ctx, file, stall, progress)
	}
	if err == nil {
		err = file.checkUnchanged()
	}
	if err != nil {
		s.abandonUpload(ctx)
		return err
	}
	if err = s.createMarker(ctx, markerComplete); isRefusal(err) || err != nil && ctx.Err() != nil {
		s.abandonUpload(ctx)
	}
	return err
}

// isRefusal reports whether the host has answered that it can't write a file.
func isRefusal(err error) bool {
	return errors.Is(err, hypervisor.ErrNoSpace) || errors.Is(err, hypervisor.ErrRefused)
}

func (s slot) hasUnmarkedVolume(ctx context.Context) bool {
	state, _, err := s.observe(ctx)
	return err == nil && state == slotUploading
}

func (s slot) fillVolume(ctx context.Context, file File, progress Progress) error {
	switch {
	case file.copyInto != nil:
		return file.copyInto(ctx, s.volume)
	case !TraitsOf(s.pool).Files:
		return s.fillThroughStage(ctx, file, progress)
	}
	r, err := file.Open(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrImage, err)
	}
	defer r.Close()
	if _, err := r.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("%w: %w", ErrImage, err)
	}
	upload := s.host.UploadVolume
	if file.mayBeLastCopy {
		upload = s.host.UploadCompared
	}
	return upload(ctx, s.pool, s.volume, r, file.Size, func(done int64) { progress.report(done, file.Size) })
}

// createMarker creates the slot's marker. An existing marker wins and is left unchanged.
func (s slot) createMarker(ctx context.Context, size int64) error {
	_, err := s.host.CreateVolume(ctx, s.pool, hypervisor.VolumeSpec{Name: s.marker, Format: "raw", Bytes: size})
	if errors.Is(err, hypervisor.ErrExists) {
		return nil
	}
	if errors.Is(err, hypervisor.ErrUnknown) {
		if _, readErr := s.host.GetVolume(ctx, s.pool, s.marker); readErr == nil {
			return nil
		}
	}
	return err
}

// deleteVolume deletes the volume of a retired slot unless an overlay uses it. An overlay may have been created just as
// the image was being evicted.
func (s slot) deleteVolume(ctx context.Context) error {
	err := cmp.Or(s.ref().DropStage(ctx, s.host), s.deleteTemporaries(ctx))
	if err == nil {
		err = Delete(ctx, s.host, s.pool, s.volume)
	}
	if err != nil && !errors.Is(err, ErrInUse) {
		return fmt.Errorf("remains of an upload: %w", err)
	}
	return nil
}

// abandonTimeout bounds the clean-up after a failed upload.
const abandonTimeout = 10 * time.Second

// abandonUpload retires the slot after this process's upload has failed. If that fails too, the missing marker still
// shows that the volume is incomplete. If the pool does not take the marker, the volume is deleted first, which is
// safe because no other process deletes an unmarked volume.
func (s slot) abandonUpload(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTimeout)
	defer cancel()
	if err := s.createMarker(ctx, markerRetired); isRefusal(err) && s.hasUnmarkedVolume(ctx) {
		_ = s.deleteVolume(ctx)
		_ = s.createMarker(ctx, markerRetired)
	}
	// Another process may have marked the slot complete first.
	if state, _, err := s.observe(ctx); err == nil && state == slotRetired {
		_ = s.deleteVolume(ctx)
	}
}
