package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// maxParallelPrecaches limits concurrent CacheImage operations. They share the controller's network link with the
// operations that users are waiting for.
const maxParallelPrecaches = 4

// Background reports whether an operation is a backup or a precache. Users do not wait for these, and they do not count
// when plans are compared.
func (o *Operation) Background() bool {
	return o.IsScheduledCopy() || o.IsReleased() || o.Action == CacheImage
}

// checkPrecacheLimit enforces maxParallelPrecaches.
func (t *transition) checkPrecacheLimit(op *Operation) *Refusal {
	if op.Action != CacheImage {
		return nil
	}
	n := 0
	for _, other := range t.Running() {
		if other.Action == CacheImage {
			n++
		}
	}
	if n >= maxParallelPrecaches {
		return refuse(LimitReached, "%d images are being brought to hosts, the most is %d", n, maxParallelPrecaches)
	}
	return nil
}

// Of reports whether c is a copy of the current content of image. Several image blocks may match one file.
func (c *CachedImage) Of(image *spec.Image) bool {
	switch {
	case image == nil || c.Image == "":
		return false
	case c.Digest != "" && image.Content() != "":
		return c.Digest == image.Content()
	case spec.IsStandIn(c.Digest):
		return c.Digest == image.StandIn()
	}
	return c.Source == image.Location && c.Checksum == image.Checksum
}

// Precached reports whether the spec keeps a cached image in its pool even while it is unused.
func (st State) Precached(c *CachedImage) bool {
	if st.Desired == nil {
		return false
	}
	for i := range st.Desired.Spec.Images {
		if image := &st.Desired.Spec.Images[i]; image.Precache != nil && c.Of(image) && st.isPrecachedAt(image, c) {
			return true
		}
	}
	return false
}

// isPrecachedAt reports whether image is to be precached in the pool that holds c.
func (st State) isPrecachedAt(image *spec.Image, c *CachedImage) bool {
	pool := st.poolAddress(c.Pool)
	if !c.Pool.Shared {
		cachesHere := func(p spec.Pool) bool {
			return !p.Traits().Clones && NewPool(p).ImagePool().Dir() == c.Pool.Dir() &&
				image.Precache.Has(c.Host, p.Address)
		}
		return st.Desired.Index.Hosts[c.Host] != nil &&
			(image.Precache.Has(c.Host, pool) || slices.ContainsFunc(st.Desired.Spec.Pools, cachesHere))
	}
	for i := range st.Desired.Spec.Hosts { // any host may fill a shared pool
		if image.Precache.Has(st.Desired.Spec.Hosts[i].Address, pool) {
			return true
		}
	}
	return false
}

// poolAddress returns the address of the spec's block for a pool, or "" if there is none.
func (st State) poolAddress(pool Pool) spec.Address {
	if p := st.findPool(pool); p != nil {
		return p.Address
	}
	return ""
}

// PoolPath returns a pool's path as the applied spec has it, which may have been written with a / at its end.
func (st State) PoolPath(path string) string {
	path = spec.CanonicalPath(path)
	if st.Desired != nil {
		for i := range st.Desired.Spec.Pools {
			if known := st.Desired.Spec.Pools[i].Path; spec.CanonicalPath(known) == path {
				return known
			}
		}
	}
	return path
}

func (st State) findPool(pool Pool) *spec.Pool {
	if st.Desired == nil {
		return nil
	}
	for i := range st.Desired.Spec.Pools {
		if p := &st.Desired.Spec.Pools[i]; (Pool{Path: p.Path}).Dir() == pool.Dir() && p.Shared == pool.Shared {
			return p
		}
	}
	return nil
}
