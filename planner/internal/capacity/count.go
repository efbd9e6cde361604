package capacity

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// tally is the room for one flavor.
type tally struct {
	request *placement.Request
	byHost  []int
	byZone  map[string]int // with "" for the whole fleet
	most    int            // that a shared pool has room for
	rows    []plan.FlavorCapacity
}

// maxOwnSizes limits the rows for sizes that instances write themselves, of which a fleet may have thousands.
const maxOwnSizes = 10

// flavorsToCount returns the flavors that the host stack declares, and then the commonest of its derived ones.
func flavorsToCount(s *spec.Spec) []spec.Address {
	var declared, derived []spec.Address
	for i := range s.Flavors {
		switch a := s.Flavors[i].Address; {
		case a.Tenant() != "":
		case a.IsDerived():
			derived = append(derived, a)
		default:
			declared = append(declared, a)
		}
	}
	users := map[spec.Address]int{}
	for i := range s.Instances {
		users[s.Instances[i].Flavor]++
	}
	slices.SortStableFunc(derived, func(a, b spec.Address) int { return users[b] - users[a] })
	return append(declared, derived[:min(len(derived), maxOwnSizes)]...)
}

// Count returns the room for each flavor of the host stack: in the whole fleet and, if there are several, in each zone.
func Count(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, out *draft.Draft,
	poolAddress spec.Address,
) *plan.Capacity {
	pool := choosePool(given, poolAddress)
	var tallies []*tally
	for _, flavor := range flavorsToCount(given.Spec) {
		q := picker.CreateRequest(&spec.Instance{Address: "instance.new", Flavor: flavor})
		q.Pool = pool
		tallies = append(tallies, newTally(picker.Index, future, q))
	}
	t := newTrial(given, hosts, picker, future, out, spec.LoseHost)
	t.run(func(l *loss, destinations []int, absorbed bool) {
		changed := slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.hosts, destinations))))
		for _, one := range tallies {
			one.noteLoss(picker.Index, future, l, changed, absorbed)
		}
	})
	c := &plan.Capacity{Pool: pool.Dir(), Survival: t.result}
	c.Warnings = slices.Concat(out.Errors, out.Warnings, t.messages, slices.DeleteFunc(picker.Failures(),
		func(m plan.Message) bool { return m.Address == "" }))
	for _, one := range tallies {
		c.Flavors = append(c.Flavors, one.rows...)
	}
	return c
}

// choosePool returns the named pool, or else the declared one that most instances are in, or else the first. Adopted
// guests may be in folders that get no new disks.
func choosePool(given *input.Given, address spec.Address) state.Pool {
	if address != "" || len(given.Spec.Pools) == 0 {
		return given.PoolOf(&spec.Instance{Pool: address})
	}
	best, counts := given.PoolOf(&spec.Instance{Pool: given.Spec.Pools[0].Address}), map[state.Pool]int{}
	for _, in := range given.State.Instances.All() {
		counts[in.Pool]++
		if counts[in.Pool] > counts[best] && given.PoolAddress(in.Pool) != "" {
			best = in.Pool
		}
	}
	return best
}

func newTally(x *placement.Index, f *placement.Fleet, q *placement.Request) *tally {
	t := &tally{request: q, byHost: make([]int, len(f.Hosts)), byZone: map[string]int{}}
	zones := []string{""}
	for i, h := range f.Hosts {
		if _, known := t.byZone[h.Zone]; !known {
			zones = append(zones, h.Zone)
		}
		t.byHost[i] = x.Room(q, i)
		t.byZone[h.Zone] += t.byHost[i]
		t.byZone[""] += t.byHost[i]
		if p, disks := h.Pool(q.Pool), q.Size.TotalDiskMiB(); p.Shared && disks > 0 {
			t.most = max(t.most, int((p.AllowedMiB-p.Used())/disks))
		} else {
			t.most += t.byHost[i]
		}
	}
	if len(zones) == 2 {
		zones = zones[:1]
	}
	for _, zone := range zones {
		now := min(t.byZone[zone], t.most)
		t.rows = append(t.rows, plan.FlavorCapacity{Flavor: q.Flavor.Name, Zone: zone, Now: now, OneHostLost: now})
	}
	return t
}

// noteLoss lowers the rows to the capacity that remains after a loss has changed some hosts.
func (t *tally) noteLoss(x *placement.Index, f *placement.Fleet, l *loss, changed []int, absorbed bool) {
	gone := map[string]int{}
	for _, i := range changed {
		n := t.byHost[i] - x.Room(t.request, i)
		gone[f.Hosts[i].Zone] += n
		gone[""] += n
	}
	for k := range t.rows {
		row := &t.rows[k]
		left := t.byZone[row.Zone] - gone[row.Zone]
		if _, isHit := gone[row.Zone]; isHit && !absorbed {
			left = 0
		}
		if left < row.OneHostLost {
			row.OneHostLost, row.WorstHost = left, l.name
		}
	}
}
