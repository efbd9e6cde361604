package placement

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// resource is something of which requests take an amount on their host. The filters decide what fits; resources only
// prove early that the rest can't.
type resource struct {
	name     string // follows an amount: "of memory"
	isSize   bool   // amounts are in MiB
	shared   bool   // all hosts draw on the same supply
	free     func(host int) int64
	uses     []use
	price    float64 // of one unit; high if the resource is scarce
	isScarce bool    // most kinds use it, and they need more than two thirds of what is free
}

// use is the amount of a resource that one request of a kind takes.
type use struct {
	kind     *kind
	resource *resource
	amount   int64
}

// unlimited is more than any requests take.
const unlimited = 1 << 40

// findResources lists memory, vCPUs, hardware, the limit on instances, pools and the places in anti-affinity groups.
func (s *search) findResources() {
	hosts, byName := s.fleet.Hosts, map[string]*resource{}
	take := func(c *kind, amount int64, r resource) {
		if byName[r.name] == nil {
			byName[r.name], s.resources = &r, append(s.resources, &r)
		}
		if at := slices.IndexFunc(c.uses, func(u use) bool { return u.resource.name == r.name }); at >= 0 {
			c.uses[at].amount += amount
		} else if amount > 0 {
			c.uses = append(c.uses, use{c, byName[r.name], amount})
		}
	}
	for _, c := range s.kinds {
		r := c.request
		take(c, r.Size.OrdinaryMiB(),
			resource{name: "of memory", isSize: true, free: func(i int) int64 { return hosts[i].freeMemoryMiB() }})
		take(c, int64(r.Size.SharedVCPUs()),
			resource{name: "vCPUs", free: func(i int) int64 { return hosts[i].freeVCPUs() }})
		for k, name := range countNames {
			if r.Demand != nil {
				take(c, r.Demand.least[k], resource{name: name, isSize: k == hugeMiB,
					free: func(i int) int64 { return hosts[i].stock.free(k) }})
			}
		}
		if s.index.scheduler.Uses("num_instances") {
			take(c, 1, resource{name: "places within max_instances_per_host",
				free: func(i int) int64 { return int64(hosts[i].Limits.MaxInstances - hosts[i].used.Instances) }})
		}
		if r.Replica == nil { // Otherwise its disks need no room on one of the hosts.
			s.findDiskUses(r, func(amount int64, x resource) { take(c, amount, x) })
		}
		if g := r.Group; g != nil && g.Policy == spec.AntiAffinity {
			take(c, 1, resource{name: "places in the anti-affinity of " + string(g.Address),
				free: func(i int) int64 { return int64(maxServers(g) - s.fleet.Members(g.Address, i)) }})
		}
		for _, u := range c.uses {
			u.resource.uses = append(u.resource.uses, u)
		}
	}
	s.priceResources()
}

// findDiskUses calls take with the room that a request's disks, their data and its volumes need.
func (s *search) findDiskUses(r *Request, take func(amount int64, r resource)) {
	take(r.wantedDiskMiB(), s.diskResource(r))
	for _, part := range r.Data.all() {
		take(part.mib, resource{name: "of data in pool " + part.pool.Dir(), isSize: true,
			free: func(i int) int64 { return s.fleet.Hosts[i].spaceForData(part.pool) }})
	}
	for _, v := range r.Volumes {
		take(v.MiB, s.poolResource(v.Pool))
	}
}

func (h *Host) freeMemoryMiB() int64 { return h.Limits.AllowedMemoryMiB() - h.used.MemoryMiB }

func (h *Host) freeVCPUs() int64 {
	if !h.Limits.LimitsVCPUs() {
		return unlimited
	}
	return h.Limits.AllowedVCPUs() - int64(h.used.VCPUs)
}

func (s *search) poolResource(pool state.Pool) resource {
	return resource{name: "in pool " + pool.Dir(), isSize: true, shared: pool.Shared, free: func(i int) int64 {
		p := s.fleet.Hosts[i].Pool(pool)
		return p.AllowedMiB - p.Used()
	}}
}

// diskResource returns the resource that a request's own disks take. Those that return may also use the space of the
// trash, so they have a resource of their own.
func (s *search) diskResource(r *Request) resource {
	x := s.poolResource(r.Pool)
	if r.Returns {
		x.name += " and its trash"
		x.free = func(i int) int64 {
			p := s.fleet.Hosts[i].Pool(r.Pool)
			return r.allowedMiB(s.fleet.Hosts[i], p) - p.Used()
		}
	}
	return x
}

// priceResources sets the prices, and the sizes of the kinds. It drops the resources for which nobody competes.
func (s *search) priceResources() {
	s.resources = slices.DeleteFunc(s.resources, func(r *resource) bool {
		return len(r.uses) == 0 || len(r.uses) == 1 && r.uses[0].kind.left == 1
	})
	for _, r := range s.resources {
		if s.budget.IsSpent() || r.shared {
			continue
		}
		supply := float64(max(1, s.freeFor(r.uses)))
		r.price = float64(demandOf(r.uses)) / supply / supply
		r.isScarce = 2*len(r.uses) > len(s.kinds) && float64(3*demandOf(r.uses)) > 2*supply
		for _, u := range r.uses {
			u.kind.size += float64(r.price * float64(u.amount))
		}
	}
}

func demandOf(uses []use) (demand int64) {
	for _, u := range uses {
		demand += u.amount * int64(u.kind.left)
	}
	return demand
}

// freeFor returns how much of the resource of some uses is free on the hosts that are open to any of them.
func (s *search) freeFor(uses []use) (free int64) {
	for i := range s.fleet.Hosts {
		switch r := uses[0].resource; {
		case !slices.ContainsFunc(uses, func(u use) bool { return u.kind.open[i] }):
		case r.shared:
			free = max(free, r.free(i))
		default:
			free += r.free(i)
		}
	}
	return free
}

// isDeadEnd reports whether it is certain that the requests that are left don't all fit. c is the next kind.
func (s *search) isDeadEnd(c *kind) bool {
	return c.count == 0 || s.isShort(c) || slices.ContainsFunc(s.resources, func(r *resource) bool {
		demand := demandOf(r.uses)
		return !r.shared && s.usable(r.uses, demand) < demand
	})
}

// isShort reports whether the open hosts can't hold all of a kind.
func (s *search) isShort(c *kind) bool {
	if c.count >= c.left {
		return false
	}
	left := int64(c.left)
	for i := 0; i < len(c.open) && left > 0; i++ {
		if fit := left; c.open[i] {
			s.budget.spend(len(c.uses))
			for _, u := range c.uses {
				fit = min(fit, u.resource.free(i)/u.amount)
			}
			left -= fit
		}
	}
	return left > 0
}

// usable returns how much of a resource some uses of it can take at most. It stops counting at enough.
func (s *search) usable(uses []use, enough int64) (sum int64) {
	for i := 0; i < len(s.fleet.Hosts) && sum < enough; i++ {
		sum += s.fillable(uses, i)
	}
	return sum
}

// maxSums limits the table of subset sums. A host with more room wastes little of it.
const maxSums = 1024

// fillable returns the largest sum of amounts that fits on host i, or more than that if it is too costly to find.
func (s *search) fillable(uses []use, i int) int64 {
	s.budget.spend(1 + len(uses))
	var all, unit int64
	for _, u := range uses {
		if u.kind.left > 0 && u.kind.open[i] {
			all, unit = all+u.amount*int64(u.kind.left), gcd(u.amount, unit)
		}
	}
	if all == 0 {
		return 0
	}
	room := max(0, uses[0].resource.free(i)) / unit
	if all <= room*unit || room > maxSums {
		return min(all, room*unit)
	}
	sums, shifted := s.sums[0].SetInt64(1), &s.sums[1] // Bit n is set if n units are a sum.
	for _, u := range uses {
		if u.kind.left == 0 || !u.kind.open[i] || sums.Bit(int(room)) == 1 {
			continue
		}
		amount := u.amount / unit
		for left, n := min(int64(u.kind.left), room/amount), int64(1); left > 0; left, n = left-n, 2*n {
			s.budget.spend(2 + len(sums.Bits())/4)
			sums.Or(sums, shifted.Lsh(sums, uint(min(n, left)*amount)))
		}
	}
	for sums.Bit(int(room)) == 0 {
		room--
	}
	return room * unit
}

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// deficit is the proof that some requests need more of a resource than their hosts can give.
type deficit struct {
	uses           []use
	demand, usable int64
}

// maxSubsets limits the subsets that findDeficit tries for a resource.
const maxSubsets = 32

// findDeficit looks for a deficit among all requests, and then among those that are confined to the hosts of one kind,
// or are at least as large as one.
func (s *search) findDeficit() *deficit {
	for _, r := range s.resources {
		if d := s.deficitOf(r, func(use) bool { return true }); d != nil {
			return d
		}
	}
	for _, r := range s.resources {
		for _, own := range r.uses[:min(len(r.uses), maxSubsets)] {
			if r.shared || len(r.uses) == 1 || s.budget.IsSpent() {
				break
			}
			if d := s.deficitOf(r, func(u use) bool { return s.isConfined(u.kind, own.kind) }); d != nil {
				return d
			}
			if d := s.deficitOf(r, func(u use) bool { return u.amount >= own.amount }); d != nil {
				return d
			}
		}
	}
	return nil
}

func (s *search) deficitOf(r *resource, among func(use) bool) *deficit {
	d := &deficit{uses: slices.DeleteFunc(slices.Clone(r.uses), func(u use) bool {
		return u.kind.left == 0 || !among(u)
	})}
	d.demand = demandOf(d.uses)
	if r.shared && d.demand > 0 {
		d.usable = s.freeFor(d.uses)
	} else {
		d.usable = s.usable(d.uses, d.demand)
	}
	if d.usable >= d.demand {
		return nil
	}
	return d
}

// isConfined reports whether all hosts of c are among those of to.
func (s *search) isConfined(c, to *kind) bool {
	s.budget.spend(1 + len(c.open)/8)
	for i, open := range c.open {
		if open && !to.open[i] {
			return false
		}
	}
	return true
}
