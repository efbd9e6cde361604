package images

import (
	"math"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// precachesAtOnce limits the precache operations that the drift controller has open for a stack. No cached image is
// deleted while one is open, so the rest waits for a later plan.
const precachesAtOnce = 4

// Precache plans to copy images to the pools in which the spec wants them ready. No other job waits for these.
func Precache(given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft) {
	if len(given.Options.Asks) > 0 || given.Leaves(plan.ReasonPrecache) {
		return
	}
	present := precachedCopies(given, hosts, out)
	most, open := math.MaxInt, map[string]int{}
	if given.Options.Unasked {
		most = precachesAtOnce
		for _, j := range out.Jobs {
			if j.Op.Action == state.CacheImage {
				open[j.Op.Image.Tenant()]++
			}
		}
	}
	for i := range given.Spec.Images {
		image := &given.Spec.Images[i]
		if image.Precache == nil || !given.Owns(image.Address) || given.Excludes(image.Address) {
			continue
		}
		chosen := given.Chooses(image.Address) || given.IsNeeded(image.Address)
		var jobs []*draft.Job
		copies := &upload{}
		for _, h := range hosts.All {
			if !chosen && !given.Chooses(h.Address()) || given.Excludes(h.Address()) {
				continue
			}
			for _, pool := range PrecachePools(given, holds, image, h) {
				loc := locationOf(keyOf(given, image.Address), h.Ordinal, pool)
				if present[loc] || open[image.Address.Tenant()] >= most {
					continue
				}
				present[loc] = true
				open[image.Address.Tenant()]++
				copies.add(loc)
				jobs = append(jobs, newPrecacheJob(out, image, h, pool))
			}
		}
		addPrecacheJobs(given, out, image, jobs, copies)
	}
}

// addPrecacheJobs adds the jobs of one image under a single line.
func addPrecacheJobs(given *input.Given, out *draft.Draft, image *spec.Image, jobs []*draft.Job, copies *upload) {
	if len(jobs) == 0 {
		return
	}
	ch := copies.change(image, given.Observed.Images[image.Address].Bytes)
	ch.Action, ch.Reason = plan.ActPrecache, jobs[0].Op.Reason
	out.AddChange(ch)
	for _, j := range jobs {
		out.Add(j, nil).Change = ch
	}
}

func newPrecacheJob(out *draft.Draft, image *spec.Image, h *fleet.Host, pool state.Pool) *draft.Job {
	j := &draft.Job{Op: state.Operation{Action: state.CacheImage, Image: image.Address, To: h.Address(), Pool: pool,
		Reason: state.Reason{Code: plan.ReasonPrecache, Message: "it is kept ready there" + draft.At(image.Source)}},
		From: -1, To: -1}
	if out.Claims[h] != nil {
		j.After = append(j.After, out.Claims[h])
	}
	return j
}

// PrecachePools returns the pools of a host in which an image is to be kept ready. A host that takes no instances has
// none.
func PrecachePools(given *input.Given, holds input.Holds, image *spec.Image, h *fleet.Host) []state.Pool {
	if h.Spec == nil || !h.Reachable || h.Refusal != "" || holds.Has(h.Address()) {
		return nil
	}
	if len(given.Spec.Pools) == 0 && image.Precache.Has(h.Address(), "") &&
		!h.Observed.LooksUnmounted(state.DefaultPool) {
		return []state.Pool{{}}
	}
	var pools []state.Pool
	for i := range given.Spec.Pools {
		p := &given.Spec.Pools[i]
		pool := state.NewPool(*p)
		if image.Precache.Has(h.Address(), p.Address) && h.HasPool(pool) && mayPrecacheIn(given, image, p.Address) &&
			!h.Observed.LooksUnmounted(pool.ImagePool().Dir()) {
			pools = append(pools, pool.ImagePool())
		}
	}
	return pools
}

// mayPrecacheIn limits a tenant's precache block that names no pools to the pools that its quota allows. Pools that the
// block names were checked when it was applied.
func mayPrecacheIn(given *input.Given, image *spec.Image, pool spec.Address) bool {
	tenant := image.Address.Tenant()
	return tenant == "" || image.Precache.Pools != nil ||
		pool == given.Spec.DefaultPool() || slices.Contains(given.State.QuotaOf(tenant).Pools, pool)
}

// precachedCopies returns the locations that have the current version of a precached image, or are about to.
func precachedCopies(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) map[location]bool {
	present := map[location]bool{}
	for i := range given.Spec.Images {
		image := &given.Spec.Images[i]
		if image.Precache == nil {
			continue
		}
		for _, cached := range given.State.Images.All() {
			if cached.Of(image) && cached.Image.Tenant() == image.Address.Tenant() &&
				(hosts.Get(cached.Host) != nil || cached.Pool.Shared) {
				present[locationOf(keyOf(given, image.Address), hosts.Ordinal(cached.Host), cached.Pool)] = true
			}
		}
	}
	for _, j := range out.Jobs {
		if j.Op.Action == state.CacheImage {
			present[locationOf(keyOf(given, j.Op.Image), hosts.Ordinal(j.Op.To), j.Op.Pool)] = true
		}
	}
	return present
}
