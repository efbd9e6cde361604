package state

import "github.com/novaplan/novaplan/spec"

// cachesAtOnce is how many images are brought to hosts at once before anything is built from them: all of them leave
// the controller over one link, and so does what somebody waits for.
const cachesAtOnce = 4

// Background reports whether an operation is done beside what somebody waits for: a plan is no other one because of it.
func (o *Operation) Background() bool { return o.MakesBackup() || o.Action == CacheImage }

// cacheAllowed limits how many images are brought to hosts at once.
func (t *transition) cacheAllowed(op *Operation) *Refusal {
	if op.Action != CacheImage {
		return nil
	}
	n := 0
	for _, other := range t.Running() {
		if other.Action == CacheImage {
			n++
		}
	}
	if n >= cachesAtOnce {
		return refuse(LimitReached, "%d images are being brought to hosts, the most is %d", n, cachesAtOnce)
	}
	return nil
}

// Of reports whether this is the image of the spec, as it is now. Several blocks may be of one file.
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

// Precached reports whether a cached image is wanted where it is, though nothing stands on it.
func (st State) Precached(c *CachedImage) bool {
	if st.Desired == nil {
		return false
	}
	for i := range st.Desired.Spec.Images {
		if image := &st.Desired.Spec.Images[i]; image.Precache != nil && c.Of(image) && st.precachedAt(image, c) {
			return true
		}
	}
	return false
}

// precachedAt reports whether an image is to be kept ready where a cached one is.
func (st State) precachedAt(image *spec.Image, c *CachedImage) bool {
	pool := st.poolAt(c.Pool)
	if !c.Pool.Shared {
		return st.Desired.Index.Hosts[c.Host] != nil && image.Precache.Has(c.Host, pool)
	}
	for i := range st.Desired.Spec.Hosts { // whichever of them brought it there
		if image.Precache.Has(st.Desired.Spec.Hosts[i].Address, pool) {
			return true
		}
	}
	return false
}

// poolAt returns the address of the pool that the spec has in a directory, "" for none.
func (st State) poolAt(pool Pool) spec.Address {
	if p := st.poolOf(pool); p != nil {
		return p.Address
	}
	return ""
}

// PoolPath returns a pool's path as the spec in force has it, which may have been written with a / at its end.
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

func (st State) poolOf(pool Pool) *spec.Pool {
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
