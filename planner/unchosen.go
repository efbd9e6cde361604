package planner

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// onlyChosen returns the instances that the plan's targets and exclusions choose.
func onlyChosen(given *input.Given, all []*fleet.Instance) []*fleet.Instance {
	if !given.IsLimited() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(inst *fleet.Instance) bool {
		return !given.Chooses(inst.Address())
	})
}

// dropUnneededClaims takes out of a limited plan the repairs of lost claims on hosts where nothing else is done. Hosts
// can't be held for that, because instances must be able to go there.
func dropUnneededClaims(given *input.Given, out *draft.Draft) {
	if !given.IsLimited() {
		return
	}
	needed := map[spec.Address]bool{}
	for _, j := range out.Jobs {
		if j.Op.Action != state.ClaimHost {
			needed[j.Op.From], needed[j.Op.To] = true, true
		}
	}
	dropped := out.RemoveJobs(func(j *draft.Job) bool {
		return !j.Approved && j.Op.Reason.Code == plan.ReasonFoundUnclaimed && !given.Chooses(j.Op.To) &&
			!needed[j.Op.To]
	})
	for _, j := range out.Jobs {
		j.After = slices.DeleteFunc(j.After, func(before *draft.Job) bool { return slices.Contains(dropped, before) })
	}
	maps.DeleteFunc(out.Claims, func(_ *fleet.Host, claim *draft.Job) bool { return slices.Contains(dropped, claim) })
}
