package scope

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Options directs a plan to the stack of its spec, or without one to the selected stack. It refuses a confined caller
// all that isn't its own.
func (s Scope) Options(st state.State, o plan.Options, part *spec.Spec) (plan.Options, error) {
	if err := s.CheckSpec(part); err != nil {
		return o, err
	}
	if part != nil && s.Selected && part.TenantName() != s.Tenant {
		return o, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
			"the spec is of stack %.64s, and the request is about stack %s",
			part.Stack, cmp.Or(s.Tenant, st.Whole().Stack))}
	}
	if part != nil {
		s.Tenant = part.TenantName()
	}
	if (o.IsMaintenance() || o.IsWhatIf()) && (s.Confined || s.Tenant != "") {
		return o, &wire.Error{Code: wire.CodeForbidden,
			Message: "a rebalance, a roll and the loss of hosts are about the whole fleet, not about one stack"}
	}
	if o.IsMaintenance() && part != nil {
		return o, &wire.Error{Code: wire.CodeInvalid, Message: "a rebalance or a roll is for the applied spec"}
	}
	if o.RecordsStops() && (part != nil || o.Destroy) {
		return o, &wire.Error{Code: wire.CodeInvalid, Message: "a recorded stop is for the applied spec"}
	}
	if o = o.Within(s.Tenant); !s.Confined {
		o.Asks = slices.Clone(o.Asks)
		for i, ask := range o.Asks {
			o.Asks[i].ByFleet = ask.Action == plan.AskStop || ask.Action == plan.AskStart
		}
		return o, nil
	}
	named := slices.Concat(o.Target, o.Exclude)
	for _, ask := range o.Asks {
		named = append(named, ask.Instance)
		if ask.DespiteLock {
			return o, &wire.Error{
				Code: wire.CodeForbidden, Message: "a stop despite a lock needs a credential for the whole fleet",
			}
		}
		if ask.Host != "" && !isSharedHost(st, ask.Host) {
			return o, &wire.Error{
				Code: wire.CodeNotFound, Message: fmt.Sprintf("the fleet shares no host %.100s", ask.Host),
			}
		}
	}
	if at := slices.IndexFunc(named, func(a spec.Address) bool { return !s.Owns(a) }); at >= 0 {
		return o, NotFound(named[at])
	}
	return o, nil
}

func isSharedHost(st state.State, name spec.Address) bool {
	return slices.ContainsFunc(stack.Catalog(st.Whole()).Hosts, func(h spec.Host) bool {
		return h.Address == name || h.Name == string(name)
	})
}

// Plan removes the errors and the load of hosts from a tenant's plan, for a confined caller.
func (s Scope) Plan(st state.State, p *wire.Plan) {
	if !s.Confined {
		return
	}
	r := s.newPlanRedactor(st)
	p.ExternalAnswers = nil
	for i, h := range p.Hosts {
		p.Hosts[i] = wire.PlanHost{
			Address: h.Address, Name: h.Name, Zone: h.Zone, Mode: h.Mode, Reachable: h.Reachable, Claimed: h.Claimed,
		}
	}
	for i := range p.Changes {
		r.change(&p.Changes[i])
	}
	for i := range p.Unplaced {
		r.unplaced(&p.Unplaced[i])
	}
	p.Errors = r.messages(p.Errors)
	p.Warnings = r.messages(slices.DeleteFunc(p.Warnings, func(m wire.Message) bool { return r.isForeign(&m) }))
}

// Explanation is Plan for an explanation.
func (s Scope) Explanation(st state.State, e *wire.Explanation) {
	if !s.Confined {
		return
	}
	r := s.newPlanRedactor(st)
	e.Since, e.Messages = r.text(e.Since), r.messages(e.Messages)
	r.placement(e.Placement)
	if e.Placed != nil {
		e.Placed.Request = "" // It may be another stack's.
		r.placement(e.Placed.Placement)
	}
	if e.Change != nil {
		r.change(e.Change)
	}
	if e.Unplaced != nil {
		r.unplaced(e.Unplaced)
	}
}

type planRedactor struct {
	scope Scope
	text  func(string) string
}

func (s Scope) newPlanRedactor(st state.State) planRedactor { return planRedactor{s, s.Redactor(st)} }

func (r planRedactor) change(c *wire.Change) {
	c.Reason.Message, c.Details = r.text(c.Reason.Message), redactAll(r.text, c.Details)
	if c.Facts != nil { // They must still match the details that they quote.
		c.Facts.AddressDetails = redactAll(r.text, c.Facts.AddressDetails)
	}
	r.placement(c.Placement)
}

func (r planRedactor) unplaced(u *wire.Unplaced) {
	u.Reason.Message = r.text(u.Reason.Message)
	r.placement(u.Placement)
}

func (r planRedactor) isForeign(m *wire.Message) bool {
	return m.Address != "" && !r.scope.Owns(spec.Address(m.Address))
}

// messages redacts errors about other stacks' objects. It keeps them, because they may block the plan.
func (r planRedactor) messages(all []wire.Message) []wire.Message {
	for i := range all {
		m := &all[i]
		if m.Code == plan.CodeScheduler { // It quotes the policy, and facts about a host.
			r.schedulerFailure(m)
			continue
		}
		if !r.isForeign(m) {
			text := r.text
			if m.Code == plan.CodeAddressTaken { // It quotes the tenant's own input, which must not turn into a host.
				text = r.scope.Redactor(state.State{})
			}
			m.Summary, m.Detail = text(m.Summary), redactAll(text, m.Detail)
			continue
		}
		subject := "a block of another stack"
		if isHost(spec.Address(m.Address)) {
			subject = m.Address
		}
		*m = wire.Message{
			Code: m.Code, Summary: fmt.Sprintf("%s has a problem (%s)", subject, m.Code), Blocks: m.Blocks,
			Detail: []string{"The fleet's operators can see what it is."},
		}
	}
	return all
}

func (r planRedactor) schedulerFailure(m *wire.Message) {
	plain := wire.Message{
		Code: m.Code, Summary: "the fleet's scheduler failed", Blocks: m.Blocks,
		Detail: []string{"The fleet's operators can see why."},
	}
	if m.Address != "" && !r.isForeign(m) {
		plain.Address, plain.Summary = m.Address, plain.Summary+" for "+m.Address
	}
	*m = plain
}

// tellingFilters judge a host by what the instance asks for, so their messages show neither its load nor its errors.
var tellingFilters = []string{
	"availability_zone", "host", "network", "pool", "same_host", "different_host", "image_properties",
	"server_group_affinity", "server_group_anti_affinity",
}

func (r planRedactor) rejection(filter, message string) string {
	if message == "" || slices.Contains(tellingFilters, filter) {
		return r.text(message)
	}
	return "doesn't pass the filter " + filter
}

func (r planRedactor) placement(p *wire.Placement) {
	if p == nil {
		return
	}
	p.Weight = 0
	for i := range p.Ranked {
		p.Ranked[i] = wire.RankedHost{Host: p.Ranked[i].Host}
	}
	if n := p.Nearest; n != nil {
		n.Message = r.rejection(n.Filter, n.Message)
	}
	for i := range p.Rejections {
		one := &p.Rejections[i]
		one.Example = r.rejection(one.Filter, one.Example)
		for j := range one.Reasons {
			one.Reasons[j].Message = r.rejection(one.Filter, one.Reasons[j].Message)
		}
	}
}
