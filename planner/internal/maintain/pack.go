package maintain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maxPackedLoad is the share of its hardware up to which packing by load fills a host.
const maxPackedLoad = 0.8

// pack empties as many hosts as it can, those with the fewest guests first. It returns the number of hosts in use.
func (r *balancer) pack() (before, after float64) {
	var inUse, empty, candidates []int
	for _, i := range r.open {
		n := r.future.Hosts[i].Used().Instances
		if n == 0 {
			empty = append(empty, i)
			continue
		}
		if n == len(r.guests[i]) && !slices.ContainsFunc(r.guests[i], func(g *guest) bool { return !g.isFree }) {
			candidates = append(candidates, i)
		}
		inUse = append(inUse, i)
	}
	defer r.future.Close(empty...)()
	most := (len(inUse)*cmp.Or(r.Gain, 100) + 99) / 100
	var best []int
	for _, order := range []func(a, b int) int{
		func(a, b int) int {
			return cmp.Or(len(r.guests[a])-len(r.guests[b]), cmp.Compare(r.used[a].allMiB(), r.used[b].allMiB()))
		},
		func(a, b int) int { return cmp.Compare(r.capacity[a].allMiB(), r.capacity[b].allMiB()) },
	} {
		slices.SortStableFunc(candidates, order)
		set, gaveUp := largestSet(candidates, most, func(hosts []int) bool {
			defer r.undo(0)
			return r.empty(hosts, r.extra.Part(placement.SearchWork/16))
		})
		r.gaveUp = r.gaveUp || gaveUp
		if len(set) > len(best) {
			best = set
		}
	}
	if r.gaveUp && len(best) < most && r.mayEmptyMore(best, candidates) {
		r.draft.Warn(plan.Message{Code: plan.CodeSearchLimit,
			Summary: fmt.Sprintf("the search gave up at its limit of work, with %s to empty; there may be more",
				phrase.Count(len(best), "host", "hosts")),
			Detail: []string{"Run `novaplan rebalance -strategy pack` again after these moves, or drain a host."}})
	}
	r.empty(best, placement.NewBudget(placement.SearchWork))
	before = float64(len(inUse))
	r.mendSoftGroups(slices.DeleteFunc(inUse, func(i int) bool { return slices.Contains(best, i) }))
	return before, before - float64(len(best))
}

func (a *amounts) allMiB() float64 { return a[memory] + a[hugePages] }

// mayEmptyMore reports whether the fleet's total room and the limit on moves allow emptying one more candidate.
func (r *balancer) mayEmptyMore(emptied, candidates []int) bool {
	defer r.future.Close(emptied...)()
	withGuests := func(rs []*placement.Request, hosts ...int) []*placement.Request {
		for _, i := range hosts {
			for _, g := range r.guests[i] {
				rs = append(rs, g.request)
			}
		}
		return rs
	}
	leaving := withGuests(nil, emptied...)
	return slices.ContainsFunc(candidates, func(i int) bool {
		defer r.future.Close(i)()
		rs := withGuests(leaving, i)
		return !slices.Contains(emptied, i) && len(rs) <= r.MaxMoves && r.future.HasRoomInTotal(rs)
	})
}

// empty moves all guests off some hosts, and reports whether that worked within the limits, and without harm to the
// soft groups.
func (r *balancer) empty(hosts []int, budget *placement.Budget) bool {
	defer r.future.Close(hosts...)()
	var leaving []*guest
	for _, i := range hosts {
		leaving = append(leaving, r.guests[i]...)
	}
	var found placement.Solution
	rs, lower := r.lift(leaving...)
	if len(rs) <= r.MaxMoves && r.future.HasRoomInTotal(rs) {
		found = r.picker.Index.Search(rs, budget)
	}
	lower()
	r.gaveUp = r.gaveUp || found.Outcome == placement.GaveUp
	soft := 0
	for k, to := range found.Hosts {
		g := leaving[k]
		soft += r.softGain(g, to)
		r.move(g, to, "empties %s", g.Host.Name())
		if r.By == spec.ByLoad && max(r.share(to, memory), r.share(to, cpus)) > maxPackedLoad {
			return false
		}
	}
	return found.Outcome == placement.Found && soft >= 0
}
