package convert

import (
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// FromPlan returns p in wire form. The caller adds the hosts and the identity of the controller.
func FromPlan(p *plan.Plan) *wire.Plan {
	return &wire.Plan{
		FormatVersion: wire.PlanFormat,
		Base:          p.Base,
		Digest:        p.Digest,
		Changes:       fromChanges(p),
		Unplaced:      Each(p.Unplaced, FromUnplaced),
		Errors:        Each(p.Errors, FromMessage),
		Warnings:      Each(p.Warnings, FromMessage),
		Operations:    Each(p.Operations, FromOperation),
		Cancel:        p.Cancel,
		Hosts:         []wire.PlanHost{},
		Summary:       wire.Summary(p.Summary),

		ExternalAnswers: fromAnswers(p.Answers.Given),
		LeftOut:         fromLeftOut(p.LeftOut),
		InForce:         p.InForce,
		Outdated:        fromOutdated(p.Outdated),
		Rollouts:        fromRollouts(p.Rollouts),
		Survival:        fromSurvival(p.Survival),
		Balance:         fromBalance(p.Balance),
		Waves:           fromWaves(p.Waves),
	}
}

func fromLeftOut(hosts []plan.LeftOut) (all []wire.LeftOut) {
	for _, h := range hosts {
		all = append(all, wire.LeftOut{
			Address: string(h.Address), Name: h.Name, Spoke: h.Spoke, TimedOut: h.TimedOut, Serviced: h.Serviced,
		})
	}
	return all
}

func fromOutdated(guests []plan.Outdated) (all []wire.Outdated) {
	for _, g := range guests {
		all = append(all, wire.Outdated{Address: string(g.Address), Attributes: g.Attributes, Objection: g.Objection})
	}
	return all
}

func fromAnswers(given []external.Answer) (all []wire.ExternalAnswer) {
	for _, a := range given {
		all = append(all, wire.ExternalAnswer(a))
	}
	return all
}

// ToAnswers converts the answers of an external scheduler for the planner.
func ToAnswers(all []wire.ExternalAnswer) []external.Answer {
	return Each(all, func(a *wire.ExternalAnswer) external.Answer { return external.Answer(*a) })
}

// Each converts every element with f. It never returns nil, so that an empty list is [] in JSON.
func Each[T, U any](in []T, f func(*T) U) []U {
	out := make([]U, len(in))
	for i := range in {
		out[i] = f(&in[i])
	}
	return out
}

// fromChanges converts the changes of a plan, and calls each as its progress and the history will.
func fromChanges(p *plan.Plan) []wire.Change {
	names := make(map[string]string, len(p.Operations))
	for i := range p.Operations {
		if op := &p.Operations[i]; op.Action != state.CheckReady {
			names[op.ID] = op.Name()
		}
	}
	return Each(p.Changes, func(c *plan.Change) wire.Change {
		w := FromChange(c)
		own := slices.DeleteFunc(Each(c.Operations, func(id *string) string { return names[*id] }),
			func(name string) bool { return name == "" })
		switch own = slices.Compact(own); {
		case c.Action == plan.ActDiscard:
			w.Verb = "delete"
		case c.Action == plan.ActContinue, c.Action == plan.ActUpload:
		case len(own) == 1:
			w.Verb = own[0]
		}
		return w
	})
}

// FromChange converts a planned change.
func FromChange(c *plan.Change) wire.Change {
	w := wire.Change{
		Address: string(c.Address), Name: c.Name, Action: string(c.Action),
		From: string(c.From), To: string(c.To), Reason: wire.Reason(c.Reason),
		Details: c.Details, Interrupts: c.Interrupts, Bytes: c.Bytes, Operations: c.Operations,
		Placement: FromPlacement(c.Placement), Weakens: c.Weakens, Irreversible: c.Irreversible, Anew: c.Anew,
		Overcommits: c.Overcommits,
	}
	if !reflect.ValueOf(&c.Facts).Elem().IsZero() {
		w.Facts = new(wire.Facts(c.Facts))
	}
	if len(c.Attributes) > 0 {
		w.Attributes = Each(c.Attributes, func(a *plan.AttributeChange) wire.Attribute { return wire.Attribute(*a) })
		w.Texts = compareTexts(w.Attributes)
	}
	return w
}

// FromPlacement converts a placement, which may be nil.
func FromPlacement(p *placement.Placement) *wire.Placement {
	if p == nil {
		return nil
	}
	w := &wire.Placement{Host: string(p.Host), Weight: p.Weight, Candidates: p.Candidates}
	if len(p.Rejections) > 0 {
		w.Rejections = Each(p.Rejections, fromRejection)
	}
	if n := p.Nearest; n != nil {
		w.Nearest = &wire.Nearest{Host: string(n.Host), Name: n.Name, Filter: n.Filter, Message: n.Message}
	}
	if len(p.Ranked) > 0 {
		w.Ranked = Each(p.Ranked, fromRanked)
	}
	return w
}

func fromRejection(r *placement.Rejection) wire.Rejection {
	w := wire.Rejection{Filter: r.Filter, Hosts: r.Hosts, Cause: placement.Cause(r.Filter), Example: r.Example}
	if len(r.Reasons) > 0 {
		w.Reasons = Each(r.Reasons, func(h *placement.HostReason) wire.HostReason {
			return wire.HostReason{Host: string(h.Host), Message: h.Message}
		})
	}
	return w
}

func fromRanked(r *placement.RankedHost) wire.RankedHost {
	return wire.RankedHost{
		Host: string(r.Host), Weight: r.Weight,
		Parts: Each(r.Parts, func(p *placement.WeightPart) wire.WeightPart { return wire.WeightPart(*p) }),
	}
}

// FromUnplaced converts the report on an instance that found no host.
func FromUnplaced(u *plan.Unplaced) wire.Unplaced {
	return wire.Unplaced{
		Address: string(u.Address), Reason: wire.Reason(u.Reason),
		Placement: FromPlacement(u.Placement), Source: wire.Source(u.Source),
	}
}

// FromMessage converts an error or a warning of a plan.
func FromMessage(m *plan.Message) wire.Message {
	return wire.Message{
		Code: m.Code, Address: string(m.Address), Summary: m.Summary,
		Detail: m.Detail, Source: wire.Source(m.Source), Blocks: m.Blocks, Unreached: m.Unreached, Cluster: m.Cluster,
	}
}

// PlanHosts lists the hosts of desired, then those that only the record has, each with its observed reachability.
func PlanHosts(desired *spec.Spec, seen *observed.Fleet, st state.State) []wire.PlanHost {
	zones := ZoneNames(desired)
	out := make([]wire.PlanHost, 0, len(desired.Hosts))
	listed := make(map[spec.Address]bool, len(desired.Hosts))
	for i := range desired.Hosts {
		h := &desired.Hosts[i]
		listed[h.Address] = true
		out = append(out, planHost(wire.PlanHost{
			Address: string(h.Address), Name: h.Name, Zone: zones[h.Zone], Mode: string(st.ModeOf(h)),
		}, seen, st))
	}
	for address, h := range st.Hosts.All() {
		if !listed[spec.Address(address)] {
			out = append(out, planHost(wire.PlanHost{Address: address, Name: h.Name}, seen, st))
		}
	}
	return out
}

func planHost(h wire.PlanHost, seen *observed.Fleet, st state.State) wire.PlanHost {
	if recorded, ok := st.Hosts.Get(h.Address); ok {
		h.Claimed = recorded.Claimed
	}
	if seen == nil {
		return h
	}
	o := seen.Hosts[spec.Address(h.Address)]
	if o == nil {
		h.Error = "not looked at"
		return h
	}
	h.Reachable, h.Error = o.Reachable, o.Error
	if !o.LastSeen.IsZero() {
		h.SeenAgo = seen.At.Sub(o.LastSeen).Milliseconds()
	}
	return h
}
