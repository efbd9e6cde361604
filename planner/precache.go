package planner

import (
	"math"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// cachesAtOnce is how many images a controller that keeps the fleet is bringing to hosts ahead of their use. While any
// is on its way no cached image is deleted, so the rest isn't approved yet.
const cachesAtOnce = 4

// precache brings images to where they are kept ready. Nothing waits for it.
func (c *computation) precache() {
	if len(c.options.Asks) > 0 || c.leaves(ReasonPrecache) {
		return
	}
	there := c.precached()
	left := math.MaxInt
	if c.options.Unasked {
		left = cachesAtOnce
		for _, j := range c.jobs {
			if j.op.Action == state.CacheImage {
				left--
			}
		}
	}
	for i := range c.spec.Images {
		image := &c.spec.Images[i]
		if image.Precache == nil {
			continue
		}
		var jobs []*job
		places := &upload{}
		for _, h := range c.hosts {
			for _, pool := range c.poolsFor(image, h) {
				place := placeOf(c.contentOf(image.Address), h.ordinal, pool)
				if there[place] || left <= 0 {
					continue
				}
				there[place] = true
				left--
				places.add(place)
				jobs = append(jobs, cacheJob(image, h, pool))
			}
		}
		c.cache(image, jobs, places)
	}
}

// cache adds the jobs that bring an image to hosts, and their line.
func (c *computation) cache(image *spec.Image, jobs []*job, places *upload) {
	if len(jobs) == 0 {
		return
	}
	ch := places.change(image, c.obs.Images[image.Address].Bytes)
	ch.Action, ch.Reason = ActPrecache, jobs[0].op.Reason
	c.changes = append(c.changes, ch)
	for _, j := range jobs {
		c.add(j, nil).change = ch
	}
}

func cacheJob(image *spec.Image, h *host, pool state.Pool) *job {
	j := &job{op: state.Operation{Action: state.CacheImage, Image: image.Address, To: h.address(), Pool: pool,
		Reason: state.Reason{Code: ReasonPrecache, Message: "it is kept ready there" + at(image.Source)}},
		from: -1, to: -1}
	if h.claim != nil {
		j.after = append(j.after, h.claim)
	}
	return j
}

// poolsFor returns the pools of a host in which an image is kept ready: none when nothing is placed there now.
func (c *computation) poolsFor(image *spec.Image, h *host) []state.Pool {
	if h.spec == nil || !h.reachable || h.refusal != "" || c.holds(h.address()) {
		return nil
	}
	if len(c.spec.Pools) == 0 && image.Precache.Has(h.address(), "") {
		return []state.Pool{{}}
	}
	var pools []state.Pool
	for i := range c.spec.Pools {
		p := &c.spec.Pools[i]
		pool := state.Pool{Path: p.Path, Shared: p.Shared}
		if image.Precache.Has(h.address(), p.Address) && h.hasPool(pool) {
			pools = append(pools, pool)
		}
	}
	return pools
}

// hasPool reports whether a host has a pool at that place: not every host sees a shared one, nor has each local one.
func (h *host) hasPool(pool state.Pool) bool {
	return slices.ContainsFunc(h.inventory().Pools, func(own state.PoolInventory) bool {
		return (state.Pool{Path: own.Path}).Dir() == pool.Dir()
	})
}

// precached are the places that have an image ready, as the spec has it now, or are about to.
func (c *computation) precached() map[imagePlace]bool {
	there := map[imagePlace]bool{}
	for i := range c.spec.Images {
		image := &c.spec.Images[i]
		if image.Precache == nil {
			continue
		}
		for _, cached := range c.st.Images.All() {
			if cached.Of(image) && (c.hostAt[cached.Host] != nil || cached.Pool.Shared) {
				there[placeOf(c.contentOf(image.Address), c.ordinal(cached.Host), cached.Pool)] = true
			}
		}
	}
	for _, j := range c.jobs {
		if j.op.Action == state.CacheImage {
			there[placeOf(c.contentOf(j.op.Image), c.ordinal(j.op.To), j.op.Pool)] = true
		}
	}
	return there
}

// staleCache reports whether an image that waits to be brought to a host isn't wanted there any more.
func (c *computation) staleCache(op *state.Operation) bool {
	image, h := c.index.Images[op.Image], c.hostAt[op.To]
	return image == nil || image.Precache == nil || h == nil || !slices.Contains(c.poolsFor(image, h), op.Pool)
}
