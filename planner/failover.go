package planner

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// FailoverOf says for each host which guests would come back by themselves if it alone died now, and why the others
// would not. It goes by the applied spec. An external scheduler isn't asked, and no guest is inspected.
func FailoverOf(st state.State, obs *observed.Fleet, now time.Time, o plan.FailoverOptions) []plan.Failover {
	all := rehearseLosses(st, obs, now, o)
	markWork(st, all)
	if slices.ContainsFunc(all, func(f plan.Failover) bool { return slices.ContainsFunc(f.Guests, f.Strands) }) {
		markMaintenance(st, obs, now, o, all)
	}
	return all
}

func rehearseLosses(st state.State, obs *observed.Fleet, now time.Time, o plan.FailoverOptions) (all []plan.Failover) {
	given := input.New(st, obs, now, plan.Options{Evacuate: &plan.Evacuation{}, Explain: o.Host != ""})
	d := surveyDecided(given)
	mover := relocate.NewMover(given, d.holds, d.hosts, d.picker, d.future, d.out)
	budget, answering, silent := placement.NewBudget(4*placement.SearchWork), 0, 0
	for _, h := range d.hosts.All {
		if isWatched(st, h) && h.Reachable {
			answering++
		} else if isWatched(st, h) && !st.IsDrained(h.Spec) {
			silent++
		}
	}
	for _, h := range d.hosts.All {
		if h.Spec == nil || h.Address() != o.Host && (o.Host != "" || len(given.InstancesOn(h.Address())) == 0) {
			continue
		}
		f := plan.Failover{Host: h.Address(), Name: h.Name(), Obstacles: findFenceObstacles(st, h, o),
			Guests: mover.Rehearse(h, budget)}
		dead := silent
		if h.Reachable {
			dead++
		}
		if total := answering + silent; isWatched(st, h) && (dead == total || dead > 1 && 2*dead >= total) {
			f.Obstacles = append(f.Obstacles, fmt.Sprintf("storm brake: %d of %d hosts would be silent", dead, total))
		}
		if len(f.Obstacles) == 0 && !slices.ContainsFunc(f.Guests, func(g plan.GuestFailover) bool {
			in, _ := st.Instances.Get(string(g.Address))
			return g.To != "" && !in.Stopped
		}) {
			f.Obstacles = []string{plan.NothingToGain}
			for k, g := range f.Guests { // Each of these is off, and would count once it runs.
				f.Guests[k].Passing = g.To != ""
			}
		}
		all = append(all, f)
	}
	return all
}

// isWatched reports whether a server would miss a host.
func isWatched(st state.State, h *fleet.Host) bool {
	if h.Spec == nil || h.Recorded == nil || !h.Recorded.Claimed || h.Mode() == spec.ModeFenced {
		return false
	}
	stage := st.Roll.StageOf(h.Spec)
	return stage != state.RollEmpty && stage != state.RollBack
}

func findFenceObstacles(st state.State, h *fleet.Host, o plan.FailoverOptions) (all []string) {
	switch {
	case h.Mode() == spec.ModeFenced:
		return []string{"it is fenced already"}
	case !isWatched(st, h):
		all = append(all, "a roll is servicing it, or it isn't claimed")
	case h.Recorded.Unread:
		all = append(all, "it has not been read since the record was restored")
	}
	if !st.Whole().Fencing.Enabled {
		all = append(all, "the applied spec doesn't enable fencing")
	}
	if !o.Served {
		all = append(all, "no server watches the hosts")
	}
	if why := o.Servers.DescribeLoss(o.Servers.On(h.Address())); why != "" {
		all = append(all, why)
	}
	if st.Site.Holds() {
		all = append(all, state.SiteHeld)
	}
	devices := st.FenceDevices(h.Spec)
	for i, d := range devices {
		devices[i].Problem = cmp.Or(o.Problems[d.ID], d.Problem)
	}
	if why := state.FenceObstacle(devices); why != "" {
		all = append(all, why)
	}
	return all
}
