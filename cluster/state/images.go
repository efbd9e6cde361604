package state

import (
	"fmt"
	"maps"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// CachedImage is an image in a pool that disks of recorded instances were seen to stand on, or that was brought there
// ahead of them: so it is ours, and may be deleted when nothing has stood on it for a while.
type CachedImage struct {
	Host   spec.Address `json:"host"` // where it is; any host for a shared pool
	Pool   Pool         `json:"pool"`
	Volume string       `json:"volume"`  // its name, never derived
	UsedAt time.Time    `json:"used_at"` // when something was last seen to stand on it

	// Of one that was brought there ahead: what it was in the spec then.
	Image    spec.Address `json:"image,omitempty"`
	Source   string       `json:"source,omitempty"`
	Checksum string       `json:"checksum,omitempty"`
	Digest   string       `json:"digest,omitempty"` // "sha256:..." of its content, from LevelContent on
}

// Key names the image in the record.
func (c *CachedImage) Key() string { return PoolKey(c.Host, c.Pool) + keySep + c.Volume }

// NoteImages records what a look at the pools has found.
type NoteImages struct {
	Used []CachedImage `json:"used,omitempty"` // something stands on them now
	Gone []string      `json:"gone,omitempty"` // keys of those that were deleted
}

func (t *transition) noteImages(c *NoteImages) *Refusal {
	if refused := t.served(); refused != nil {
		return refused
	}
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
			what := "deleted, unused since " + image.UsedAt.Format("2006-01-02 15:04:05")
			if t.Precached(image) {
				what = "is gone, though it is to be kept ready"
			}
			t.event(Event{
				Kind: "image", Address: image.Host,
				Message: fmt.Sprintf("cached image %s/%s %s", image.Pool.Dir(), image.Volume, what),
			})
		}
	}
	return nil
}

// IdleImages returns the cached images on which nothing has stood for as long as their pool keeps them, by replicated
// time, in order of key. What is kept ready is never idle. There are none while an operation isn't finished, which may
// be about to use one, or a clock jump holds deletions back.
func (st State) IdleImages() []*CachedImage {
	if !st.evicts() {
		return nil
	}
	var idle []*CachedImage
	for _, image := range st.Images.All() {
		if !st.Time.Before(image.UsedAt.Add(st.keepsImages(image.Pool))) && !st.Precached(image) {
			idle = append(idle, image)
		}
	}
	return idle
}

// Evictable reports whether a cached image may be deleted now, should nothing stand on it.
func (st State) Evictable(image *CachedImage) bool { return st.evicts() && !st.Precached(image) }

// evicts reports whether images may be deleted now.
func (st State) evicts() bool { return !st.purgesWait() && st.OpenOperations() == 0 }

// keepsImages is how long a pool keeps an image on which nothing stands.
func (st State) keepsImages(pool Pool) time.Duration {
	if p := st.poolOf(pool); p != nil && p.ImageRetention > 0 {
		return p.ImageRetention
	}
	return spec.DefaultImageRetention
}

// keepProperties notes what the images that next doesn't have any more said of the machines of their instances.
func (t *transition) keepProperties(next *spec.Spec) {
	if t.Desired == nil || t.Level < LevelLifecycle {
		return
	}
	left := maps.Clone(t.Desired.Index.Images)
	for i := range next.Images {
		delete(left, next.Images[i].Address)
	}
	for _, m := range next.Moved { // they go on under another name
		delete(left, m.From)
	}
	t.outlive(left)
}

// outlive gives instances the properties of their images, which are about to go.
func (t *transition) outlive(images map[spec.Address]*spec.Image) {
	if len(images) == 0 {
		return
	}
	var changed []*Instance
	for _, old := range t.Instances.All() {
		if image := images[old.Image]; image != nil && !maps.Equal(image.Properties, old.ImageProperties) {
			in := *old
			in.ImageProperties = image.Properties
			changed = append(changed, &in)
		}
	}
	for _, in := range changed {
		t.setInstance(in)
	}
	for a, old := range t.Shelved.All() {
		if image := images[old.Instance.Image]; image != nil {
			s := *old
			s.Instance.ImageProperties = image.Properties
			t.Shelved = t.Shelved.With(a, &s)
		}
	}
	for id, old := range t.Trash.All() {
		if old.Was != nil && images[old.Was.Image] != nil {
			trash, was := *old, *old.Was
			was.ImageProperties = images[was.Image].Properties
			trash.Was = &was
			t.Trash = t.Trash.With(id, &trash)
		}
	}
}
