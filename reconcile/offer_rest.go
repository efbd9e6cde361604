package reconcile

import (
	"context"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// submitRest handles an offer whose spec is in force. The drift controller does what is left of that spec, as far as it
// may. If the rest needs a person's word, it becomes a pending plan, so that nobody needs a checkout to go on.
// submitRest returns the ID of that plan, or "".
func (d offerDecider) submitRest(ctx context.Context, p *plannedOffer) (id string, reasons []string, err error) {
	if reasons = d.reasonsToHoldRest(p); len(reasons) == 0 {
		return "", nil, d.c.dropSuperseded(ctx, p.Offer)
	}
	for _, other := range p.before.Plans.All() {
		if other.Manifest.Stack == p.Spec.Stack && other.From != p.Folder {
			return "", nil, nil // A stack has only one pending plan.
		}
	}
	a := p.approval()
	if id, err = planID(p.before, a); err != nil {
		return "", nil, err
	}
	if drop, _ := driftcontrol.LastDrop(p.before, id); drop != "" && !strings.Contains(drop, folderMatches) {
		return "", nil, d.c.dropSuperseded(ctx, p.Offer) // Somebody has declined it.
	}
	id, err = d.c.Submit(ctx, planner.Submitted{
		Approval: a, Summary: summarizePlan(p.plan), Why: reasons, Folder: p.Folder,
	})
	return id, reasons, err
}

// reasonsToHoldRest returns why the drift controller won't do what is left of the applied spec.
func (d offerDecider) reasonsToHoldRest(p *plannedOffer) []string {
	policy := drift.PolicyOf(p.before.Settings, drift.Unfinished)
	rest := slices.DeleteFunc(slices.Clone(p.plan.Changes), func(ch plan.Change) bool { return !drift.IsUndone(&ch) })
	if len(rest) == 0 || p.plan.Blocked() != nil || policy == state.DriftIgnore {
		return nil
	}
	reasons := planner.Judge(&plan.Plan{Changes: rest, Summary: p.plan.Summary}, d.policy).Why
	if policy == state.DriftReport {
		reasons = append(reasons, "unfinished work is only reported")
	}
	gaps := drift.Gaps(p.before, p.plan, drift.TriesOf(p.before))
	if slices.ContainsFunc(gaps, func(g drift.Gap) bool { return g.Tries.Withdrawn }) {
		reasons = append(reasons, "somebody has cancelled this work")
	}
	return reasons
}
