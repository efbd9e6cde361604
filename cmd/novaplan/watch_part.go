package main

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// partly carries out what of a plan needs nobody's word, when that can be told apart from the rest, which waits until
// it is done. It reports false when nothing goes ahead.
func (w *watching) partly(p *planned) bool {
	whole := planOf(p.plan)
	held := planner.Withheld(&whole, w.flags.policy(), w.inForce(), p.spec)
	if len(held) == 0 {
		return false
	}
	part := *p
	part.request.Options.Exclude, part.request.Options.EditsOnly = nil, true
	for _, a := range held {
		part.request.Options.Exclude = append(part.request.Options.Exclude, string(a))
	}
	var err error
	if part.plan, err = w.session.Plan(w.base, part.request); err != nil {
		return false // the whole plan can still be agreed to
	}
	begun := len(part.plan.Operations)+len(part.plan.Cancel) == 0 && w.work != nil
	if part.plan.Empty() || begun || len(part.plan.Refused()) > 0 || !judge(part.plan, w.flags.policy()).Auto {
		return false
	}
	if len(part.plan.Operations)+len(part.plan.Cancel) == 0 { // only the record changes, and that once
		changes := strings.Join(waitingOf(part.plan, &wire.Plan{}), "\n")
		if changes == w.noted {
			return false
		}
		w.noted = changes
	}
	w.c.note("The rest goes ahead; this waits until it is done, and then for an answer: %s.",
		strings.Join(waitingOf(p.plan, part.plan), ", "))
	w.show(&part) // without the room that the rest would free, guests may go elsewhere
	w.carryOut(&part)
	return true
}

// inForce is the spec that the fleet goes by, as far as it is known here; nil when it isn't.
func (w *watching) inForce() *spec.Spec {
	if w.session.local == nil {
		return w.applied
	}
	if desired := w.session.local.record.State().Desired; desired != nil {
		return desired.Spec
	}
	return nil
}

// waitingOf names what is in a plan and not in its part, some of it when that is much.
func waitingOf(whole, part *wire.Plan) (names []string) {
	const most = 5
	goes := map[string]bool{}
	for i := range part.Changes {
		goes[part.Changes[i].Address] = true
	}
	for i := range whole.Changes {
		ch := &whole.Changes[i]
		switch {
		case goes[ch.Address]:
		case len(names) == most:
			return append(names, "and more")
		default:
			names = append(names, ch.Action+" "+ch.Address)
		}
	}
	return names
}

// judge is planner.Judge over what the API says of a plan.
func judge(p *wire.Plan, policy planner.Policy) planner.Verdict {
	plan := planOf(p)
	return planner.Judge(&plan, policy)
}

// planOf has what planner.Judge looks at.
func planOf(p *wire.Plan) planner.Plan {
	plan := planner.Plan{Summary: planner.Summary(p.Summary), Cancel: p.Cancel}
	for i := range p.Changes {
		c := &p.Changes[i]
		change := planner.Change{
			Address: spec.Address(c.Address), Action: planner.ChangeAction(c.Action), Interrupts: c.Interrupts,
		}
		change.Reason.Code = c.Reason.Code
		plan.Changes = append(plan.Changes, change)
		if change.Action == planner.ActDiscard {
			plan.Discard = append(plan.Discard, change.Address)
		}
	}
	for _, m := range p.Errors {
		plan.Errors = append(plan.Errors, planner.Message{Summary: m.Summary, Blocks: m.Blocks})
	}
	return plan
}
