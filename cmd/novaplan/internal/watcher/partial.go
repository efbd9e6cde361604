package watcher

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// applySafePart applies the part of a plan that needs no approval, if it can be separated. The rest is planned again
// afterwards. It reports whether it started anything.
func (w *watcher) applySafePart(p *planning.Proposal) bool {
	whole := toPlannerPlan(p.Plan)
	held := planner.Withheld(&whole, w.opts.policy(), w.appliedSpec(), p.Spec)
	if len(held) == 0 {
		return false
	}
	part := *p
	part.Request.Options.Exclude, part.Request.Options.EditsOnly = nil, true
	for _, a := range held {
		part.Request.Options.Exclude = append(part.Request.Options.Exclude, string(a))
	}
	var err error
	part.Plan, err = w.session.Plan(w.base, part.Request)
	if err != nil {
		return false // The user can still approve the whole plan.
	}
	begun := len(part.Plan.Operations)+len(part.Plan.Cancel) == 0 && w.active != nil
	idle := len(part.Plan.Cancel) == 0 &&
		!slices.ContainsFunc(part.Plan.Changes, func(c wire.Change) bool { return !c.IsBlockEdit() })
	if idle || begun || len(part.Plan.Refused()) > 0 || !judge(part.Plan, w.opts.policy()).Auto {
		return false
	}
	if len(part.Plan.Operations)+len(part.Plan.Cancel) == 0 { // Only the record changes; avoid repeating that.
		changes := strings.Join(deferredChanges(part.Plan, &wire.Plan{}), "\n")
		if changes == w.recordOnlyChanges {
			return false
		}
		w.recordOnlyChanges = changes
	}
	w.startPart(p, &part)
	return true
}

// applyModes is applySafePart for the hosts whose modes a plan edits, whatever else it has.
func (w *watcher) applyModes(p *planning.Proposal) bool {
	part := *p
	whole := toPlannerPlan(p.Plan)
	found := planner.FindModesAhead(&whole, w.opts.policy(), func(hosts []spec.Address) *plan.Plan {
		part.Request.Options.Target = nil
		for _, a := range hosts {
			part.Request.Options.Target = append(part.Request.Options.Target, string(a))
		}
		var err error
		part.Plan, err = w.session.Plan(w.base, part.Request)
		if err != nil {
			return nil // The user can still approve the whole plan.
		}
		return new(toPlannerPlan(part.Plan))
	})
	if found {
		w.startPart(p, &part)
	}
	return found
}

func (w *watcher) startPart(whole, part *planning.Proposal) {
	w.c.Notef("The rest goes ahead; this waits until it is done, and then for an answer: %s.",
		strings.Join(deferredChanges(whole.Plan, part.Plan), ", "))
	w.showPlan(part) // Placements may differ without the capacity that the rest would free.
	w.startApply(part)
}

// appliedSpec returns the applied spec, or nil if this process does not know it.
func (w *watcher) appliedSpec() *spec.Spec {
	if w.session.Local == nil {
		return w.applied
	}
	if desired := w.session.Local.Record.State().Desired; desired != nil {
		return desired.Spec
	}
	return nil
}

// deferredChanges names the first few changes that are in whole but not in part.
func deferredChanges(whole, part *wire.Plan) (names []string) {
	const most = 5
	goes := map[string]bool{}
	for i := range part.Changes {
		goes[part.Changes[i].Address] = true
	}
	for i := range whole.Changes {
		ch := &whole.Changes[i]
		switch {
		case goes[ch.Address], ch.IsBlockEdit() && len(ch.Weakens) == 0:
		case len(names) == most:
			return append(names, "and more")
		default:
			names = append(names, ch.Action+" "+ch.Address)
		}
	}
	return names
}

// judge calls planner.Judge for a plan from the API.
func judge(p *wire.Plan, policy planner.Policy) planner.Verdict {
	plan := toPlannerPlan(p)
	return planner.Judge(&plan, policy)
}

// toPlannerPlan converts the fields that planner.Judge and planner.FindModesAhead read.
func toPlannerPlan(p *wire.Plan) plan.Plan {
	planned := plan.Plan{Summary: plan.Summary(p.Summary), Cancel: p.Cancel}
	for i := range p.Changes {
		c := &p.Changes[i]
		change := plan.Change{
			Address: spec.Address(c.Address), Action: plan.ChangeAction(c.Action), Interrupts: c.Interrupts,
		}
		change.Reason.Code, change.Weakens, change.Details = c.Reason.Code, c.Weakens, c.Details
		change.From, change.Anew, change.Overcommits = spec.Address(c.From), c.Anew, c.Overcommits
		for _, a := range c.Attributes {
			change.Attributes = append(change.Attributes, plan.AttributeChange(a))
		}
		planned.Changes = append(planned.Changes, change)
		if change.Action == plan.ActDiscard {
			planned.Discard = append(planned.Discard, change.Address)
		}
	}
	for _, m := range p.Errors {
		planned.Errors = append(planned.Errors, plan.Message{Summary: m.Summary, Blocks: m.Blocks})
	}
	for _, m := range p.Warnings {
		planned.Warnings = append(planned.Warnings, plan.Message{Code: m.Code, Address: spec.Address(m.Address)})
	}
	return planned
}
