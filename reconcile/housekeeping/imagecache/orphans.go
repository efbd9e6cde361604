package imagecache

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// orphanedImages holds the images that were uploaded for creates that failed. Housekeeping records them as ours, and
// makes one attempt to evict them at once. Any that it has to keep are ordinary cached images from then on.
type orphanedImages struct {
	mu    sync.Mutex
	byKey map[string]*state.CachedImage
}

func (o *orphanedImages) add(image *state.CachedImage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byKey == nil {
		o.byKey = map[string]*state.CachedImage{}
	}
	o.byKey[image.Key()] = image
}

// unrecorded returns the orphans that the record doesn't have yet.
func (o *orphanedImages) unrecorded(st state.State) (images []state.CachedImage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, image := range o.byKey {
		if _, ok := st.Images.Get(key); !ok {
			images = append(images, *image)
		}
	}
	return images
}

// take removes the orphans that the record allows to be evicted now, and returns those that are first uploads. The
// others stay cached, or else each retry of a failing create would upload the image again and leave one more marker.
func (o *orphanedImages) take(st state.State) (images []*state.CachedImage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(o.byKey)) {
		if image, ok := st.Images.Get(key); ok && st.Evictable(image) {
			if disk.IsFirstUpload(image.Volume) {
				images = append(images, image)
			}
			delete(o.byKey, key)
		}
	}
	return images
}

// forgetRecorded removes the images that the record has.
func (o *orphanedImages) forgetRecorded(st state.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.byKey, func(key string, _ *state.CachedImage) bool {
		_, recorded := st.Images.Get(key)
		return recorded
	})
}

// abandonedImages returns tenants' cached images that no block is known to name. They count against a quota, so they
// wait neither for the pool's retention nor for the operations of other stacks.
func abandonedImages(st state.State) (images []*state.CachedImage) {
	for _, image := range st.Images.All() {
		if _, owner := disk.KeyOf(image.Volume); owner != "" {
			images = append(images, image)
		}
	}
	if len(images) == 0 {
		return nil
	}
	kept := map[string]bool{} // keys, and the owners whose images an open operation may use
	for _, image := range st.Whole().Images {
		if digest := cmp.Or(image.Content(), st.FetchedFrom(image.Location, image.Address.Tenant())); digest != "" {
			kept[spec.CacheKey(image.Address, digest)] = true
		}
	}
	for _, s := range st.Snapshots.All() {
		kept[spec.CacheKey(s.Address, s.ImageDigest())] = true
	}
	for op := range st.Open() {
		blocks := append(operation.ImagesToFetch(st, op), op.Instance, op.Image)
		if in, ok := st.Instances.Get(string(op.Instance)); ok {
			blocks = append(blocks, in.Image)
			for _, d := range in.Setup.OrNone().Drives {
				blocks = append(blocks, d.Medium.Image)
			}
		}
		for _, block := range blocks {
			kept[disk.OwnerOf(block)] = true
		}
	}
	return slices.DeleteFunc(images, func(image *state.CachedImage) bool {
		digest, owner := disk.KeyOf(image.Volume)
		return kept[owner] || kept[digest+owner] || st.Precached(image) &&
			slices.ContainsFunc(st.Whole().Images, func(block spec.Image) bool {
				return image.Of(&block) && disk.OwnerOf(block.Address) == owner
			})
	})
}
