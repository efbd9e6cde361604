// Package patch finds the edit of a folder's files that brings about a whatif.Change. It guesses candidates from the
// syntax and evaluates each, so the returned spec is always that of the returned edit. It writes nothing.
// Begin at Find, or at SetState and SetMode for the edits that commands make.
package patch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

// maxCandidates limits how often a folder is evaluated for one change.
const maxCandidates = 5

// Find returns the outcome of a change of base, a folder that was loaded with opts and has no errors. An error says why
// the files can't be edited; it doesn't quote them. For a tenant, the change's address has the prefix, and the
// outcome's spec is the tenant's part.
func Find(ctx context.Context, base *lang.Folder, opts lang.Options, c whatif.Change) (*whatif.Outcome, error) {
	e, err := newEditor(base, c)
	if err != nil && (c.State == "" || base.Locate(c.Address, "state") == nil) { // A state block needs no such block.
		return nil, err
	}
	if c.IsMetBy(base.Spec) {
		return &whatif.Outcome{
			Certainty: whatif.Exact, Spec: base.Spec, Notes: []string{"The files say so already. " +
				"If that is not applied, approve the plan that waits, or run novaplan apply in the folder."},
		}, nil
	}
	if catalog := base.Catalog(); catalog != nil { // Blocks shared meanwhile must not take part.
		opts.Catalog = func() (*spec.Spec, error) { return catalog, nil }
	} else if opts.Catalog != nil {
		opts.Catalog = sync.OnceValues(opts.Catalog)
	}
	if c.State != "" {
		edited, made, err := findState(ctx, base, opts, c.Address, c.State)
		switch {
		case len(made) == 0:
			return nil, cmp.Or(err, fmt.Errorf("%s %w", c.Address, whatif.ErrNotFound))
		case len(made) > 1:
			return nil, fmt.Errorf("several state blocks name the instances of %s", c.Address)
		}
		return e.outcomeOf(made[0], edited.Spec), nil
	}
	var best *whatif.Outcome
	for _, s := range e.candidates() {
		opts.Overlay = maps.Clone(base.Saved()) // Files that are saved meanwhile must not take part.
		opts.Overlay[s.at.Filename] = s.applyTo(base.Saved()[s.at.Filename])
		edited, diags := lang.Load(ctx, base.Dir, opts)
		switch {
		case diags.HasErrors() && best == nil:
			best = outcomeOfMistakes(diags)
		case diags.HasErrors() || !c.IsMetBy(edited.Spec):
		case maps.Equal(otherSettings(base.Spec, c), otherSettings(edited.Spec, c)):
			if best = e.outcomeOf(s, edited.Spec); best.Patch.Text != "" {
				return best, nil
			}
		case best == nil || best.Spec == nil:
			best = e.outcomeOf(s, edited.Spec)
		}
	}
	if best == nil {
		return nil, fmt.Errorf("no edit was found that changes %s", c.Address)
	}
	return best, nil
}

// otherSettings counts the hosts by address and mode, and the instances by block, except for the subject of c. An edit
// that leaves these alone is preferred to one of a variable that several blocks share.
func otherSettings(s *spec.Spec, c whatif.Change) map[whatif.Change]int {
	counts := map[whatif.Change]int{}
	for i := range s.Hosts {
		counts[whatif.Change{Address: s.Hosts[i].Address, Mode: s.Hosts[i].Mode}]++
	}
	for i := range s.Instances {
		counts[whatif.Change{Address: s.Instances[i].Address.Block()}]++
	}
	maps.DeleteFunc(counts, func(other whatif.Change, _ int) bool { return other.Address == c.Address })
	return counts
}

// outcomeOfMistakes names the first error of an edited folder. It omits the detail, which may quote values.
func outcomeOfMistakes(diags hcl.Diagnostics) *whatif.Outcome {
	first := diags[slices.IndexFunc(diags, func(d *hcl.Diagnostic) bool { return d.Severity == hcl.DiagError })]
	position := ""
	if first.Subject != nil {
		position = fmt.Sprintf(" in %s, line %d", first.Subject.Filename, first.Subject.Start.Line)
	}
	out := &whatif.Outcome{Certainty: whatif.Unknown}
	out.Notef("With this change alone the spec would have a mistake%s: %s. "+
		"Make it in a copy of the folder, and novaplan validate shows what else has to change.", position,
		first.Summary)
	return out
}

func (e *editor) outcomeOf(s splice, edited *spec.Spec) *whatif.Outcome {
	out := &whatif.Outcome{
		Certainty: whatif.Exact, Spec: edited, Patch: e.patchOf(s), Edits: []whatif.Edit{s.describe()},
	}
	if s.overrides != "" {
		out.Notef("The edit overrides the expression that sets this value now, for %s only.", e.change.Address)
	}
	if out.Patch.Text == "" {
		out.Notef("There is no patch, because it would have to show other values, which may be secret.")
	}
	return out
}
