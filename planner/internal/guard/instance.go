package guard

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// CheckDecidable reports whether anything may be decided about a recorded instance now.
func CheckDecidable(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft, inst *fleet.Instance,
) bool {
	switch {
	case inst.Host == nil || inst.Host.Spec == nil && inst.Want != nil:
		return false // This is reported once for the host.
	case inst.Have.Phase == state.Frozen:
		warnFrozen(given, hosts, out, inst)
		return false
	case inst.Host.Mode() == spec.ModeFenced:
		return false // This is reported once for the host.
	case !inst.Host.Reachable, holds.Has(inst.Address()), holds.Has(inst.Have.Host):
		return false
	}
	return len(out.JobsOf(inst.Address())) == 0
}

// DescribeUndecidable explains why nothing is decided about an instance, in a clause that follows its address.
func DescribeUndecidable(given *input.Given, holds input.Holds, out *draft.Draft, inst *fleet.Instance) string {
	for _, j := range out.JobsOf(inst.Address()) {
		if j.Approved {
			return fmt.Sprintf("has a %s under way", j.Noun())
		}
	}
	host := given.HostName(inst.Have.Host)
	switch {
	case inst.Have.Phase == state.Frozen,
		slices.ContainsFunc(out.Freeze, func(f state.Freeze) bool { return f.Instance == inst.Have.Address }):
		return "is frozen"
	case inst.Host == nil || inst.Host.Spec == nil:
		return fmt.Sprintf("is on %s, which isn't in the spec", host)
	case inst.Host.IsOutOfReach():
		return fmt.Sprintf("is on %s, which %s", host, inst.Host.Refusal)
	case len(given.Options.Asks) > 0 && given.AskFor(inst.Address()) == nil:
		return "isn't named: name all of them in the command"
	case holds.Has(inst.Address()), holds.Has(inst.Have.Host):
		return "is left alone for now"
	case inst.Domain == nil:
		return "is missing on " + host
	case inst.Domain.Held:
		return fmt.Sprintf("has a domain that is locked on %s", host)
	}
	return "is being migrated by somebody else"
}

// warnFrozen reports a frozen instance and the way out: the operation that froze it continues or, if there is none, the
// operator resolves it.
func warnFrozen(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, inst *fleet.Instance) {
	m := plan.Message{Code: plan.CodeFrozen, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is frozen: %s", inst.Address(), inst.Have.Why),
		Remedy:  plan.Remedy{Kind: plan.RemedyTakeover},
		Detail: []string{
			"Nothing is under way that would end this: " + advise.Resolve(inst.Address()) + ".",
			"If the whole record is out of date, run `novaplan takeover` instead.",
		}}
	if inst.Have.Stray {
		m.Remedy, m.Detail = plan.Remedy{}, m.Detail[:1]
	}
	if op := given.State.Busy(inst.Have.Address); op != nil {
		m.Remedy = plan.Remedy{}
		m.Detail = []string{
			fmt.Sprintf("Its %s continues if its hosts can tell where it is. Otherwise %s.",
				op.Action, advise.Resolve(inst.Address())),
		}
		if dead := silentHost(hosts, op); dead != nil {
			m.Detail = append(m.Detail,
				fmt.Sprintf("%s doesn't answer: if it is off for certain, say so with mode = \"fenced\" in its "+
					"block, and apply. Or run `novaplan fence %[1]s`.", dead.Name()))
		}
	}
	if given.AskFor(inst.Address()) != nil { // The command isn't carried out.
		out.Fail(m)
		return
	}
	out.WarnUnreached(m)
}

// silentHost returns a host of the operation that does not answer and is not fenced, or nil.
func silentHost(hosts *fleet.Hosts, op *state.Operation) *fleet.Host {
	for _, a := range []spec.Address{op.From, op.To} {
		if h := hosts.Get(a); h != nil && h.Spec != nil && !h.Reachable && h.Mode() != spec.ModeFenced &&
			!h.Observed.HasSpoken() {
			return h
		}
	}
	return nil
}

// RefuseLocked refuses an action if locked, the instance's lock message, is not empty.
func RefuseLocked(out *draft.Draft, inst *fleet.Instance, locked, action string) bool {
	if locked == "" {
		return false
	}
	out.Fail(LockedError(inst, locked, action))
	return true
}

// LockedError returns the error for an action on a locked instance.
func LockedError(inst *fleet.Instance, locked, action string) plan.Message {
	return plan.Message{Code: plan.CodeLocked, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is locked (%s): %s is refused", inst.Address(), locked, action),
		Detail:  []string{"Remove `locked`, or take the change back. Recovery and drains go on."}}
}

// RefuseRescued refuses an action on an instance that is rescued or about to be.
func RefuseRescued(out *draft.Draft, inst *fleet.Instance, action string) bool {
	is := "rescued"
	switch {
	case inst.Recovers:
		return false
	case inst.Have.Rescued():
	case inst.Want.State == spec.Rescued:
		is = "to be rescued"
	default:
		return false
	}
	advice := []string{`It must run from its own root disk for that. Apply state = "running" first.`}
	if inst.Have.RecordedStop != nil {
		advice = append(advice,
			"Its recorded stop keeps it in the rescue until "+advise.Command("start %s", inst.Address())+" ends the stop.")
	}
	out.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: it is %s", inst.Address(), action, is), Detail: advice})
	return true
}

// RefuseUnconfirmed refuses an action on an instance whose last resize or migration awaits confirmation.
func RefuseUnconfirmed(out *draft.Draft, inst *fleet.Instance, action string) bool {
	if inst.Have.Kept == nil || inst.Recovers {
		return false
	}
	if slices.ContainsFunc(out.JobsOf(inst.Address()), func(j *draft.Job) bool {
		return j.Op.Action == state.Confirm
	}) {
		out.Warn(plan.Message{Code: plan.CodeUnconfirmed, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s is to %s after its last %s was confirmed: apply once more",
				inst.Address(), action, inst.Have.Kept.Noun())})
		return true
	}
	out.Fail(plan.Message{Code: plan.CodeUnconfirmed, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: its last %s waits to be confirmed",
			inst.Address(), action, inst.Have.Kept.Noun()),
		Detail: []string{
			"Say " + advise.Command("confirm %s", inst.Address()) + " or " +
				advise.Command("revert %s", inst.Address()) + " first.",
		}})
	return true
}

// ReportWrongPower reports that an action needs the instance to be in another power state.
func ReportWrongPower(out *draft.Draft, inst *fleet.Instance, action, must string) {
	is := "missing on its host"
	if inst.Domain != nil {
		is = fleet.PowerName(inst.Domain.Power)
	}
	out.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s: it is %s", inst.Address(), action, is),
		Detail:  append([]string{fmt.Sprintf("It must be %s for that.", must)}, AdviseStart(inst)...)})
}

// IsCopyable reports whether an instance's domain was observed on its host, so that its disk can be copied. That of
// an instance which this plan freezes can't.
func IsCopyable(hosts *fleet.Hosts, out *draft.Draft, in *state.Instance) bool {
	h := hosts.Get(in.Host)
	return h != nil && h.Reachable && in.Phase != state.Frozen &&
		!slices.ContainsFunc(out.Freeze, func(f state.Freeze) bool { return f.Instance == in.Address }) &&
		slices.ContainsFunc(h.Observed.Domains, func(d observed.Domain) bool { return d.UUID == in.UUID })
}
