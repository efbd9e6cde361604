package maintain

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// changedAdvice follows the refusal of a wave that was proven when its roll began.
const changedAdvice = "The fleet has changed since the roll began. Mend that and continue, or end it with " +
	"`novaplan roll -abort` and roll the remaining hosts."

// continueRoll empties the hosts that the recorded roll is draining, and starts the guests of those that are back.
func (b *board) continueRoll() {
	roll := b.given.State.Roll
	r := &roller{board: b, makesRoom: roll.MakeRoom, unmovable: map[*guest]string{}}
	stops := map[string]bool{}
	for _, uuid := range roll.Stops {
		stops[uuid] = true
	}
	var draining []int
	for i, h := range b.hosts.All {
		stage := roll.StageOf(h.Spec)
		if stage == state.RollWaiting {
			r.waiting = append(r.waiting, i)
		} else if stage == state.RollDraining {
			draining = append(draining, i)
		}
		for _, g := range b.guests[i] {
			if !stops[g.Have.UUID] {
				continue
			}
			r.unmovable[g] = "agreed"
			if stage == state.RollBack && g.Have.Stopped && cmp.Or(g.Want.State, spec.Running) == spec.Running {
				b.draft.Act(g.Instance, state.StartUp, plan.ActStart,
					state.Reason{Code: plan.ReasonRoll, Message: h.Name() + " is back from its service"})
			}
		}
	}
	r.drain(draining, stops)
}

func (r *roller) drain(hosts []int, stops map[string]bool) {
	r.checkHosts(hosts, r.given.State.Roll.AllowForeign)
	r.findObstacles(hosts)
	if len(r.stopsOn(hosts)) > 0 { // A stop may take a server down before the hosts are released.
		r.checkMajority(hosts)
	}
	if !r.passWave(hosts) && !r.emptyWave(hosts, placement.NewBudget(2*placement.SearchWork)) {
		r.refuseWave(hosts, changedAdvice)
	}
	staying := slices.DeleteFunc(slices.Concat(r.guests...), func(g *guest) bool {
		return !g.isActive() || !slices.Contains(hosts, g.host) || len(r.draft.Errors) > 0
	})
	r.commit()
	moves := slices.DeleteFunc(slices.Clone(r.draft.Jobs), func(j *draft.Job) bool {
		return j.Op.Action != state.Migrate || j.Op.Reason.Code != plan.ReasonRoll
	})
	for _, g := range staying {
		if !stops[g.Have.UUID] {
			r.refuse(plan.CodeUnmovable, fmt.Sprintf("%s can't leave %s: %s", g.Address(), g.Host.Name(),
				cmp.Or(r.unmovable[g], "it must be with a guest that stays")), changedAdvice)
			continue
		}
		r.checkStoppable(g)
		// It stops last, and not at all if a move fails.
		r.draft.Act(g.Instance, state.Stop, plan.ActStop, r.reasonOf(g.host)).After = slices.Clone(moves)
	}
}

// Offers implements planner.Offers.
func Offers(given *input.Given, h *fleet.Host, f *placement.Fleet) (offers []string, problem string) {
	switch {
	case h == nil || h.Spec == nil:
		return nil, "isn't in the spec"
	case h.IsOutOfReach():
		return nil, h.Refusal
	case !h.Observed.Claimed:
		return nil, "lacks this fleet's claim"
	case h.Gaps().NoStorage:
		return nil, "lacks libvirt's storage driver"
	case h.Inventory().Verdict != "":
		return nil, "is unusable: " + h.Inventory().Verdict
	}
	host := f.Hosts[h.Ordinal]
	for _, kind := range host.VirtTypes {
		offers = append(offers, "virtualisation type "+kind)
	}
	for i := range given.Spec.Networks {
		if n := &given.Spec.Networks[i]; host.Lacks(n) == "" {
			offers = append(offers, "network "+n.Name)
		}
	}
	for _, p := range host.Pools {
		if host.Barred[p.Path] == "" {
			offers = append(offers, "pool "+p.Path)
		}
	}
	if !host.NoFilters {
		offers = append(offers, "libvirt's nwfilter driver")
	}
	return offers, ""
}
