package state

import (
	"fmt"
	"maps"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// CachedImage is an image in a pool that was precached or observed backing the disk of a recorded instance. It
// therefore belongs to this cluster and may be deleted after it has been unused for a while.
type CachedImage struct {
	Host   spec.Address `json:"host"` // where it is; any host for a shared pool
	Pool   Pool         `json:"pool"`
	Volume string       `json:"volume"`  // the volume's name, recorded rather than derived
	UsedAt time.Time    `json:"used_at"` // when it was last observed backing a disk

	// The remaining fields describe a precached image as the spec had it at the time.
	Image    spec.Address `json:"image,omitempty"`
	Source   string       `json:"source,omitempty"`
	Checksum string       `json:"checksum,omitempty"`
	Digest   string       `json:"digest,omitempty"` // "sha256:..." of its content
}

// Key returns the image's key in State.Images.
func (c *CachedImage) Key() string { return PoolKey(c.Host, c.Pool) + keySep + c.Volume }

// NoteImages records the result of observing the image caches.
type NoteImages struct {
	Used []CachedImage `json:"used,omitempty"` // images that currently back a disk
	Gone []string      `json:"gone,omitempty"` // keys of the deleted images
}

func (t *transition) noteImages(c *NoteImages) *Refusal {
	for i := range c.Used {
		image := c.Used[i]
		if image.Volume == "" || image.Host == "" && !image.Pool.Shared {
			return refuse(Invalid, "a cached image needs a volume and a host, not %q, %q", image.Volume, image.Host)
		}
		image.UsedAt = t.Time
		if known, ok := t.Images.Get(image.Key()); ok && image.Image == "" {
			image.Image, image.Source, image.Checksum, image.Digest = known.Image, known.Source,
				known.Checksum, known.Digest
		}
		t.Images = t.Images.With(image.Key(), &image)
	}
	for _, key := range c.Gone {
		if image, ok := t.Images.Get(key); ok {
			t.Images = t.Images.Without(key)
			detail := "deleted, unused since " + image.UsedAt.Format("2006-01-02 15:04:05")
			if t.Precached(image) {
				detail = "is gone, though it is to be kept ready"
			}
			t.addEvent(Event{
				Kind: "image", Address: image.Host, Tenant: t.tenantFromLevelTeams(image.Image.Tenant()),
				Message: fmt.Sprintf("cached image %s/%s %s", image.Pool.Dir(), image.Volume, detail),
				Routine: Uneventful,
			})
		}
	}
	return nil
}

// IdleImages returns, in key order, the cached images that have been unused for their pool's image retention, by
// replicated time. Precached images are never idle. The result is empty while a clock jump suspends deletions, or while
// an operation is open, since it may be about to use an image.
func (st State) IdleImages() []*CachedImage {
	if !st.mayEvict() {
		return nil
	}
	var idle []*CachedImage
	for _, image := range st.Images.All() {
		if !st.Time.Before(image.UsedAt.Add(st.imageRetention(image.Pool))) && !st.Precached(image) {
			idle = append(idle, image)
		}
	}
	return idle
}

// Evictable reports whether a cached image may be deleted now, provided that it backs no disk.
func (st State) Evictable(image *CachedImage) bool { return st.mayEvict() && !st.Precached(image) }

// mayEvict reports whether cached images may be deleted now.
func (st State) mayEvict() bool { return !st.purgesSuspended() && st.OpenUnreleased() == 0 }

// imageRetention returns how long a pool keeps an unused image.
func (st State) imageRetention(pool Pool) time.Duration {
	if p := st.findPool(pool); p != nil && p.ImageRetention > 0 {
		return p.ImageRetention
	}
	return spec.DefaultImageRetention
}

// preserveRemovedImages saves the properties of the images that next removes in the instances built from them.
func (t *transition) preserveRemovedImages(next *spec.Spec) {
	if t.Desired == nil {
		return
	}
	left := maps.Clone(t.Desired.Index.Images)
	for i := range next.Images {
		delete(left, next.Images[i].Address)
	}
	for _, m := range next.Moved { // renamed, not removed
		delete(left, m.From)
	}
	t.copyImageProperties(left)
}

// copyImageProperties copies the properties of images that are about to be removed to the instances built from them,
// including shelved and trashed ones.
func (t *transition) copyImageProperties(images map[spec.Address]*spec.Image) {
	t.editBuiltFrom(images, func(in *Instance) {
		if t.Level < levelRealSize {
			in.ImageProperties = images[in.Image].Properties
		} else { // A later block at the same address may be of another system.
			in.inherit(in.InheritedProperties(t.WantedImage(in.Image)), nil)
		}
	})
}
