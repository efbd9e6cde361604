package planning

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/planner/plan"
)

// ReviewCheckout compares the commit and the variables of the files with the revision that the plan starts from. It
// sets Standing, and warns in the plan. A destroy and a one-off event are asked for by name, whatever the commit.
func (p *Proposal) ReviewCheckout(ctx context.Context) error {
	o := p.Request.Options
	if o.Destroy || p.Folder == nil && p.Checkout == nil && len(p.Inputs.Variables) == 0 {
		return nil
	}
	lineage, err := p.Lineage(ctx)
	if err != nil {
		return err
	}
	saved := p.Standing
	if len(o.Asks) == 0 {
		if p.Checkout == nil {
			p.Checkout = new(specdir.FindCheckout(p.Location.Dir, p.readPaths()...))
		}
		p.Standing = p.Checkout.Review(lineage)
	}
	if p.Saved { // The plan was saved where git may have known more, and where the files were.
		p.Standing.Unsure, p.Standing.Defaulted = saved.Unsure, saved.Defaulted
	} else if len(lineage) > 0 {
		p.Standing.Defaulted = p.Inputs.WarnOfLacks(p.Plan, p.Inputs.Lacking(lineage[0].Provenance))
	}
	p.warnOfCommit()
	return nil
}

// warnOfCommit warns in the plan if the files lack the applied commit, or may lack it.
func (p *Proposal) warnOfCommit() {
	warning := wire.Message{
		Code: wire.CodeOlderCommit, Summary: p.Standing.Behind,
		Detail: []string{"These files may take back later changes. Get those first, with git pull."},
	}
	switch at := slices.IndexFunc(p.Plan.Warnings, func(m wire.Message) bool { return m.Code == warning.Code }); {
	case at >= 0: // The plan was saved with it.
		p.Standing.Behind = p.Plan.Warnings[at].Summary
		return
	case p.Standing.Rewritten != "":
		return
	case p.Standing.Behind != "":
	case p.Standing.Unsure == "" || p.Saved:
		return
	case p.Effect() == specdir.Destroys, p.Effect() == specdir.Changes && p.Checkout.IsUnreadable():
		warning = p.Checkout.Doubt(p.Standing)
	default:
		return
	}
	p.Plan.Warnings = slices.Insert(p.Plan.Warnings, 0, warning)
}

// Lineage returns the revision that the plan starts from, followed by the earlier ones of its stack.
func (p *Proposal) Lineage(ctx context.Context) ([]wire.Revision, error) {
	if p.Plan.Base == 0 {
		return nil, nil
	}
	kept, err := p.Session.Revisions(ctx)
	if err != nil {
		return nil, err
	}
	return specdir.Lineage(kept.Revisions, p.Plan.Base), nil
}

// Effect returns the gravest thing that the plan does.
func (p *Proposal) Effect() (e specdir.Effect) {
	if p.Plan.Summary.LostDisks > 0 {
		return specdir.Destroys
	}
	for i := range p.Plan.Changes {
		e = max(e, specdir.EffectOf(plan.ChangeAction(p.Plan.Changes[i].Action)))
	}
	for i := range p.Plan.Warnings {
		if action, ok := plan.DeferredAction(p.Plan.Warnings[i].Code); ok {
			e = max(e, specdir.EffectOf(action))
		}
	}
	return e
}

// provenance returns what is known about the files, or nil.
func (p *Proposal) provenance() *wire.Provenance {
	if p.Checkout == nil {
		return nil
	}
	known := p.Checkout.Provenance
	if !p.Saved {
		known.Variables = p.Inputs.Given()
	}
	if known.Commit == "" && known.Variables == "" {
		return nil
	}
	return &known
}
