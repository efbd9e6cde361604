package apistack

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// passing are the codes of obstacles that go away without the client's help. A change waits for that.
var passing = []string{
	plan.CodeHostUnreachable, plan.CodeHostUnseen, plan.CodeHostUnread, plan.CodeUnread, plan.CodeFrozen,
	plan.CodeElsewhere, plan.CodeTwice, plan.CodeBehind, plan.CodeMigrating, plan.CodeHeld, plan.CodeBackingUp,
	plan.CodeMissing,
}

// failureOf returns the fault of a change whose operations didn't all succeed, or nil. Operations that a later plan
// has withdrawn are simply planned again.
func failureOf(st state.State, o *state.Object) (fault *state.Fault) {
	for _, id := range o.Change.Operations {
		op, ok := st.Operations.Get(id)
		if !ok || op.Phase == state.Done || op.Phase == state.Cancelled && op.Error == state.NoLongerPlanned {
			continue
		}
		if fault == nil || op.Phase == state.Failed {
			fault = &state.Fault{
				Code: state.FaultOperation, Message: string(op.Action) + " " + string(op.Phase) + ": " + op.Error,
			}
		}
	}
	return fault
}

// isTerminated reports whether the deletion of a server is complete, which needs no plan and no host.
func isTerminated(st state.State, o *state.Object) bool {
	return o.Deleted && !st.Exists(o.Address) && slices.ContainsFunc(o.Change.Operations, func(id string) bool {
		op, ok := st.Operations.Get(id)
		return ok && op.Action == state.Terminate && op.Instance == o.Address && op.Phase == state.Done
	})
}

// judge returns the outcomes of the changes that a plan refuses or finds complete.
func judge(p Planned, batch []*state.Object) (outcomes []state.Outcome) {
	planned, refusals := p.State.InWork(), refusalsOf(p.Plan)
	for i := range p.Plan.Operations {
		for _, a := range p.Plan.Operations[i].Subjects() {
			planned[a] = true
		}
	}
	for _, a := range p.Plan.Discard {
		planned[a] = true
	}
	for _, o := range batch {
		fault := cmp.Or(refusalFor(p.State, o, refusals), refusalOfVolume(p.Plan, o))
		switch {
		case fault != nil && isPassing(p, o, fault), planned[o.Address] && p.Plan.Blocked() == nil:
		case fault != nil:
			outcomes = append(outcomes, state.Outcome{Address: o.Address, Version: o.Version, Fault: fault})
		case p.Approved && isComplete(p, o) && hasReachedMembers(p, o, planned):
			outcomes = append(outcomes, state.Outcome{Address: o.Address, Version: o.Version})
		}
	}
	return outcomes
}

// isPassing reports whether a refusal goes away without the client's help. A one-off command for an instance that is
// out of sight is refused like one that its state doesn't allow.
func isPassing(p Planned, o *state.Object, fault *state.Fault) bool {
	have, ok := p.State.Instances.Get(string(o.Address))
	return slices.Contains(passing, fault.Code) || ok && fault.Code == plan.CodeTransition && !isInSight(p, have)
}

// refusalsOf returns the first reason that a plan gives for each address that it can't serve.
func refusalsOf(p *plan.Plan) map[spec.Address]*state.Fault {
	all := map[spec.Address]*state.Fault{}
	for _, m := range p.Errors {
		if m.Code != plan.CodeScheduler {
			continue
		}
		// The message quotes the fleet's policy and facts about a host, and stands for every instance without a host.
		all[m.Address] = &state.Fault{Code: m.Code, Message: "the fleet's scheduler failed; its operators can see why"}
		for _, u := range p.Unplaced {
			all[u.Address] = all[m.Address]
		}
	}
	for _, u := range p.Unplaced {
		all[u.Address] = cmp.Or(all[u.Address], &state.Fault{Code: u.Reason.Code, Message: describeUnplaced(u)})
	}
	for _, m := range p.Errors {
		all[m.Address] = cmp.Or(all[m.Address], &state.Fault{
			Code: m.Code, Message: strings.TrimSuffix(m.Summary, "."), Detail: m.Detail,
		})
	}
	return all
}

// describeUnplaced says why there is no host. The plan's own words may name a host and its size.
func describeUnplaced(u plan.Unplaced) string {
	if u.Reason.Code != plan.CodeNoValidHost {
		return u.Reason.Message
	}
	if u.Placement == nil || len(u.Placement.Rejections) == 0 {
		return "There is no room for it"
	}
	return "Hosts rejected: " + placement.DescribeRejections(u.Placement.Rejections)
}

// refusalFor returns the refusal of an object, or of a volume that its instance has or wants.
func refusalFor(st state.State, o *state.Object, refusals map[spec.Address]*state.Fault) *state.Fault {
	fault := refusals[o.Address]
	if in := o.Block.Instance; in != nil {
		for _, a := range in.Attach {
			fault = cmp.Or(fault, refusals[a.Volume])
		}
	}
	if have, ok := st.Instances.Get(string(o.Address)); ok {
		for _, d := range have.AttachedVolumes() {
			fault = cmp.Or(fault, refusals[d.Volume.Address])
		}
	}
	return fault
}

// refusalOfVolume returns why a new volume finds no room. To a folder that is only a warning.
func refusalOfVolume(p *plan.Plan, o *state.Object) *state.Fault {
	if o.Block.Volume == nil || o.Deleted {
		return nil
	}
	for _, m := range p.Warnings {
		if m.Address == o.Address && m.Code == plan.CodeVolume {
			return &state.Fault{Code: m.Code, Message: m.Summary}
		}
	}
	return nil
}

// hasReachedMembers reports whether the guests of a security group have its rules. Until then its change stays open, so
// that a host gets them even if it failed or was away. It is true of other objects.
func hasReachedMembers(p Planned, o *state.Object, planned map[spec.Address]bool) bool {
	if o.Block.SecurityGroup == nil {
		return true
	}
	for member := range p.State.ObjectsOf(o.Address.Tenant(), "instance") {
		in := member.Block.Instance
		if in == nil || member.Change != nil || !slices.Contains(in.SecurityGroups, o.Address) {
			continue // A change of its own brings it the rules.
		}
		if have, ok := p.State.Instances.Get(string(in.Address)); ok && (planned[in.Address] || !isInSight(p, have)) {
			return false
		}
	}
	return true
}

// isComplete reports whether a plan's silence about an object means that it is as wanted. A plan is silent too about
// an instance that it couldn't look at.
func isComplete(p Planned, o *state.Object) bool {
	kind := o.Address.Kind()
	switch {
	case kind != "instance" && kind != "volume" && kind != "snapshot":
		return true
	case o.Deleted || !p.State.Exists(o.Address):
		return o.Deleted && !p.State.Exists(o.Address)
	case o.Change.Ask != "":
		return false
	}
	if v, ok := p.State.Volumes.Get(string(o.Address)); ok {
		return o.Block.Volume == nil || v.Bytes>>20 >= int64(o.Block.Volume.Size)
	}
	have, ok := p.State.Instances.Get(string(o.Address))
	if !ok {
		return kind != "instance" || o.Block.Instance != nil && o.Block.Instance.State == spec.Shelved
	}
	return isInSight(p, have)
}

// isInSight reports whether a plan could look at an instance, and change it.
func isInSight(p Planned, have *state.Instance) bool {
	host, mode := p.Observed.Hosts[have.Host], p.State.HostMode(have.Host)
	return have.Phase == state.Active && mode != "" && mode != spec.ModeFenced &&
		host != nil && host.Reachable && slices.ContainsFunc(host.Domains, func(d observed.Domain) bool {
		return d.UUID == have.UUID && !d.Migrating && !d.Held
	})
}
