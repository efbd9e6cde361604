package maintain

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// amounts holds a quantity of each resource.
type amounts [4]float64

// The positions in amounts.
const (
	memory    = iota // MiB outside huge pages
	cpus             // unpinned vCPUs, or busy CPUs
	hugePages        // MiB
	dedicatedCPUs
)

// balancer plans a rebalance among the hosts that take instances.
type balancer struct {
	*board
	spec.Rebalance
	open             []int
	used, capacity   []amounts // by host; used follows the moves
	total, mean      amounts   // of the capacity, and of the share in use
	gaveUp           bool      // packing has reached a limit of work
	onlyOntoReplicas bool      // a guest that has a replica goes nowhere else
}

func (b *board) rebalance() {
	r := &balancer{board: b, Rebalance: *b.given.Options.Rebalance}
	r.Strategy, r.By = cmp.Or(r.Strategy, spec.Spread), cmp.Or(r.By, spec.ByPromise)
	r.MaxMoves = cmp.Or(r.MaxMoves, math.MaxInt)
	r.measure()
	if b.given.Options.Unasked {
		r.preventOscillation()
	}
	result := &plan.Balance{Strategy: r.Strategy, By: r.By, Before: r.imbalance()}
	for _, i := range r.open {
		result.Hosts = append(result.Hosts, plan.HostBalance{Host: b.future.Hosts[i].Address, Before: r.shareOf(i)})
	}
	var before, after float64
	if r.Strategy == spec.Pack {
		before, after = r.pack()
	} else {
		r.even(result.Before * float64(100-cmp.Or(r.Gain, 100)) / 100)
		before, after = result.Before, r.imbalance()
	}
	for k, i := range r.open {
		result.Hosts[k].After = r.shareOf(i)
	}
	if gain := 100 * (before - after) / before; r.Gain > 0 && gain < float64(r.Gain)-1e-9 {
		b.draft.Warn(plan.Message{Code: plan.CodeGainMissed, Summary: fmt.Sprintf(
			"a gain of %d%% was not reached: %s %d%%", r.Gain, phrase.Count(len(b.moves), "move gains", "moves gain"),
			int(gain))})
	}
	result.After, b.draft.Balance = r.imbalance(), result
	b.commit()
}

// even mends the soft groups and spreads the guests. It copies all disks of a guest with a replica only if the moves
// onto replicas aren't enough, and never in the rebalance that ends a roll.
func (r *balancer) even(goal float64) {
	if r.given.State.Replicas.Len() > 0 {
		r.onlyOntoReplicas = true
		r.mendSoftGroups(r.open)
		if r.spread(goal); r.given.State.Roll != nil {
			return
		}
		r.onlyOntoReplicas = false
	}
	r.mendSoftGroups(r.open)
	r.spread(goal)
}

// measure fills in the use and the capacity of the hosts. Promises count against a host's limits, and load against its
// hardware. Huge pages and dedicated CPUs are taken whether or not their guest is busy.
func (r *balancer) measure() {
	r.used, r.capacity = make([]amounts, len(r.future.Hosts)), make([]amounts, len(r.future.Hosts))
	for i, h := range r.future.Hosts {
		used, has := &r.used[i], &r.capacity[i]
		*used = amounts{float64(h.Used().MemoryMiB), float64(h.Used().VCPUs)}
		*has = amounts{float64(h.Limits.AllowedMemoryMiB()), float64(h.Limits.AllowedVCPUs())}
		if offer := h.Offer(); offer != nil {
			has[hugePages], has[dedicatedCPUs] = float64(offer.HugeMiB), float64(len(offer.Dedicated))
			used[hugePages] = has[hugePages] - float64(h.FreeHugeMiB())
			used[dedicatedCPUs] = has[dedicatedCPUs] - float64(h.FreeDedicatedCPUs())
		}
		if !h.IsOpen() || has[memory]+has[hugePages] == 0 || has[cpus]+has[dedicatedCPUs] == 0 {
			continue
		}
		if r.By == spec.ByLoad {
			has[memory], has[cpus] = float64(h.Limits.MemoryMiB), float64(h.Limits.VCPUs)
			used[memory], used[cpus] = 0, 0
			for _, id := range r.domainsOn(i) {
				used.add(r.loadOf(id), 1)
			}
			for _, g := range r.guests[i] {
				used[cpus] -= r.loadOf(g.Have.UUID)[cpus] - r.sizeOf(g)[cpus]
			}
		}
		r.open = append(r.open, i)
		r.total.add(*has, 1)
		r.mean.add(*used, 1)
	}
	for k := range r.mean {
		r.total[k] = max(1, r.total[k])
		r.mean[k] /= r.total[k]
	}
}

// domainsOn returns the UUIDs of a host's domains, foreign ones too, in order.
func (r *balancer) domainsOn(i int) (ids []string) {
	for k := range r.hosts.All[i].Observed.Domains {
		ids = append(ids, r.hosts.All[i].Observed.Domains[k].UUID)
	}
	slices.Sort(ids)
	return ids
}

func (a *amounts) add(b amounts, sign float64) {
	for k := range a {
		a[k] += float64(sign * b[k])
	}
}

func (r *balancer) loadOf(uuid string) amounts {
	load := r.given.Options.Loads[uuid]
	return amounts{float64(load.MemoryMiB), load.CPUs}
}

func (r *balancer) sizeOf(g *guest) amounts {
	s := &g.Have.Size
	size := amounts{float64(s.OrdinaryMiB()), float64(s.SharedVCPUs())}
	if r.By == spec.ByLoad {
		if size = r.loadOf(g.Have.UUID); s.PinnedVCPUs > 0 {
			size[cpus] = size[cpus] * float64(s.SharedVCPUs()) / float64(s.VCPUs)
		}
	}
	if a := g.Have.Assignment; a != nil {
		size[hugePages], size[dedicatedCPUs] = float64(a.HugeMiB()), float64(len(a.HeldCPUs()))
	}
	return size
}

// share returns the part of a resource that is in use on host i. It is 0 if the host has none.
func (r *balancer) share(i, resource int) float64 {
	if r.capacity[i][resource] == 0 {
		return 0
	}
	return r.used[i][resource] / r.capacity[i][resource]
}

func (r *balancer) shareOf(i int) plan.Share {
	return plan.Share{
		Instances: r.future.Hosts[i].Used().Instances, Memory: 100 * r.share(i, memory), CPU: 100 * r.share(i, cpus),
		HugePages: 100 * r.share(i, hugePages), DedicatedCPUs: 100 * r.share(i, dedicatedCPUs),
	}
}

// imbalance returns the root of the summed variances of the shares, in percentage points. Hosts count by their size.
func (r *balancer) imbalance() float64 {
	sum := 0.0
	for _, i := range r.open {
		for k := range r.mean {
			off := r.share(i, k) - r.mean[k]
			sum += off * off * r.capacity[i][k] / r.total[k]
		}
	}
	return 100 * math.Sqrt(sum)
}

// restPeriod is how long a server leaves a guest alone after it has moved.
const restPeriod = 24 * time.Hour

// preventOscillation keeps a server from moving a guest that has moved or failed to move lately, and from taking one
// back to the host that a rebalance or its user took it from.
func (r *balancer) preventOscillation() {
	for _, g := range slices.Concat(r.guests...) {
		g.isFree = g.isFree && r.given.Failures(g.Address(), state.Migrate).Error == ""
		if p, ok := r.given.State.Placements.Get(g.Have.UUID); ok && p.Action == state.Migrate {
			g.isFree = g.isFree && r.given.Now.Sub(p.At) >= restPeriod
			if p.Reason.Code == plan.ReasonRebalance || p.Reason.Code == plan.ReasonRequested {
				g.request.Tried = []spec.Address{p.From}
			}
		}
	}
}

// move tries a move, which is the guest's only one.
func (r *balancer) move(g *guest, to int, format string, args ...any) {
	r.used[g.host].add(r.sizeOf(g), -1)
	r.used[to].add(r.sizeOf(g), 1)
	g.isFree = false
	r.board.move(g, to, state.Reason{Code: plan.ReasonRebalance, Message: fmt.Sprintf(format, args...)})
}

func (r *balancer) undo(n int) {
	for _, m := range r.moves[n:] {
		r.used[m.to].add(r.sizeOf(m.guest), -1)
		r.used[m.from].add(r.sizeOf(m.guest), 1)
		m.guest.isFree = true
	}
	r.board.undo(n)
}

func (r *balancer) accepts(g *guest, to int) bool {
	if c := g.request.Replica; r.onlyOntoReplicas && c != nil && !c.IsOn(to) {
		return false
	}
	r.future.Remove(g.host, g.request.Footprint())
	defer r.future.Put(g.host, g.request.Footprint())
	return r.picker.Index.Accepts(g.request, to)
}

// softGain returns how many more pairs of a guest's soft group would be as its policy wants them after a move.
func (r *balancer) softGain(g *guest, to int) int {
	group := g.request.Group
	if group == nil || group.Policy != spec.SoftAffinity && group.Policy != spec.SoftAntiAffinity {
		return 0
	}
	joined := r.future.Members(group.Address, to) - (r.future.Members(group.Address, g.host) - 1)
	if group.Policy == spec.SoftAntiAffinity {
		return -joined
	}
	return joined
}

// mendSoftGroups moves the members of soft groups among hosts for as long as that serves their policy. Those that have
// the fewest of their group beside them go first, so that a group gathers where most of it is.
func (r *balancer) mendSoftGroups(hosts []int) {
	var members []*guest
	for _, i := range hosts {
		members = append(members, r.guests[i]...)
	}
	members = slices.DeleteFunc(members, func(g *guest) bool { return g.request.Group == nil })
	slices.SortStableFunc(members, func(a, b *guest) int {
		return r.future.Members(a.Want.Group, a.host) - r.future.Members(b.Want.Group, b.host)
	})
	for before := -1; len(r.moves) > before; {
		before = len(r.moves)
		for _, g := range members {
			if to := r.mendingHost(g, hosts); to >= 0 && len(r.moves) < r.MaxMoves {
				r.move(g, to, "mends the %s of group %s", g.request.Group.Policy, g.request.Group.Name)
			}
		}
	}
}

// mendingHost returns the host that serves a guest's soft group best, and of those the balance, or -1.
func (r *balancer) mendingHost(g *guest, hosts []int) int {
	best, most, bestGain := -1, 1, math.Inf(-1)
	for _, to := range hosts {
		if soft := r.softGain(g, to); g.isFree && to != g.host && soft >= most {
			if gain, _ := r.gainOf(r.sizeOf(g), g.host, to); (soft > most || gain > bestGain) && r.accepts(g, to) {
				best, most, bestGain = to, soft, gain
			}
		}
	}
	return best
}
