package tenancy

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// How far a drain goes against a tenant's block.
const (
	liftsTies  = 1 // the constraints that tie the guest to its host
	liftsRules = 2 // also the constraints that keep it off other hosts
)

// Overrule returns p, or a plan that empties more of the draining hosts by going against the blocks of tenants. It
// does so only for the guests that would stay otherwise, and no further than needed. compute makes a plan.
func Overrule(given *input.Given, p *plan.Plan, compute func(*input.Given) *plan.Plan) *plan.Plan {
	if given.IsTenant() || given.Options.Unasked {
		return p
	}
	const rounds = 2 * liftsRules // Moving one guest may show that another is stuck.
	degrees, reasons, next := map[spec.Address]int{}, map[spec.Address]string{}, p
	for range rounds {
		raised := false
		for _, u := range next.Unplaced {
			if degrees[u.Address] < liftsRules && mayOverrule(given, u.Address) {
				degrees[u.Address]++
				reasons[u.Address], raised = u.Reason.Message, true
			}
		}
		if !raised {
			break
		}
		next = compute(relax(given, degrees, reasons))
	}
	for len(degrees) > 0 { // No guest is resumed or rebooted for a drain that fails anyway.
		moved := map[spec.Address]int{}
		for i := range next.Operations {
			if op := &next.Operations[i]; op.Action == state.Migrate && op.Overrules {
				moved[op.Instance] = degrees[op.Instance]
			}
		}
		if len(moved) == len(degrees) {
			return next
		}
		if degrees = moved; len(moved) > 0 {
			next = compute(relax(given, degrees, reasons))
		}
	}
	return p
}

func mayOverrule(given *input.Given, a spec.Address) bool {
	have, _ := given.State.Instances.Get(string(a))
	return !given.Owns(a) && given.Evicts(a) && given.State.HostMode(have.Host) == spec.ModeDrain &&
		!given.State.QuotaOf(a.Tenant()).Allows(spec.QuotaHoldHosts)
}

// relax returns the input without the constraints that block the guests' moves. Its spec is never stored.
func relax(given *input.Given, degrees map[spec.Address]int, reasons map[spec.Address]string) *input.Given {
	s := *given.Spec
	s.Instances, s.Groups, s.Flavors = slices.Clone(s.Instances), slices.Clone(s.Groups), slices.Clone(s.Flavors)
	index, overruled := spec.NewIndex(&s), map[spec.Address]string{}
	isFree := func(a spec.Address) bool { return degrees[a] == liftsRules }
	for i := range s.Instances {
		in := &s.Instances[i]
		in.SameHost = slices.DeleteFunc(slices.Clone(in.SameHost), isFree)
		in.DifferentHost = slices.DeleteFunc(slices.Clone(in.DifferentHost), isFree)
		if degrees[in.Address] == 0 {
			continue
		}
		overruled[in.Address], in.Host = reasons[in.Address], ""
		if in.State == spec.Rescued {
			in.State = spec.Running
		}
		if g := index.Groups[in.Group]; g != nil && g.Address.Tenant() == in.Address.Tenant() {
			g.SplitWhileMoving = g.Policy == spec.Affinity
		}
		if isFree(in.Address) {
			in.Zone, in.Group, in.SameHost, in.DifferentHost = "", "", nil, nil
			if f := index.Flavors[in.Flavor]; f != nil && f.Address.Tenant() == in.Address.Tenant() {
				f.ExtraSpecs = maps.Clone(f.ExtraSpecs)
				maps.DeleteFunc(f.ExtraSpecs, func(key, _ string) bool { return !hardware.IsExtraSpec(key) })
			}
		}
	}
	st, was := given.State, given.State.Desired
	st.Desired = state.NewDesired(&s)
	st.Desired.Base, st.Desired.Unclear, st.Desired.Proposal = was.Base, was.Unclear, was.Proposal
	st.Desired.Unselected = was.Unselected
	relaxed := input.New(st, given.Observed, given.Now, given.Options)
	relaxed.Overruled = overruled
	return relaxed
}

// markOverruled marks and announces the moves that go against a tenant's block.
func markOverruled(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		a := j.Op.Instance
		why, overruled := given.Overruled[a]
		if !overruled || j.Approved || j.Op.Action != state.Migrate {
			continue
		}
		j.Op.Overrules = true
		if j.Op.Reason.Code == plan.ReasonHostDrain {
			out.Warn(plan.Message{Code: plan.CodeOverruled, Address: a,
				Summary: fmt.Sprintf("%s leaves %s against the wishes of its stack", a, given.HostName(j.Op.From)),
				Detail: []string{"What held it: " + why + ".",
					fmt.Sprintf("With hold_hosts = true in quota %q the drain is refused instead.", a.Tenant())}})
		}
	}
}
