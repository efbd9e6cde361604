package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// maxFewServers is about as many as a host has.
const maxFewServers = 20

// IsForFewServers reports whether a plan is for what clients want of a few servers, and of no other object.
func IsForFewServers(st state.State, o *plan.Options) bool {
	isOther := func(a spec.Address) bool { return a.Kind() != "instance" && a.Kind() != "host" }
	return len(o.Asks) == 0 && len(o.About) > 0 && len(o.About) <= maxFewServers && st.OwnedByAPI(o.Tenant) &&
		!slices.ContainsFunc(o.About, isOther)
}

// IsEveryday reports whether such a plan only makes or ends servers, or changes their power or their filters. Any other
// work needs the whole fleet.
func IsEveryday(p *plan.Plan) bool {
	return len(p.Discard) == 0 && !slices.ContainsFunc(p.Operations, func(op state.Operation) bool {
		switch op.Action {
		case state.Create:
			return op.Kind != "" || len(op.Build.AttachedVolumes()) > 0
		case state.Terminate, state.Stop, state.StartUp, state.Pause, state.Resume, state.Suspend, state.Redefine,
			state.CheckReady:
			return false
		}
		return true
	})
}
