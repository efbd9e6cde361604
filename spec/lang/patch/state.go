package patch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

// SetState finds the edit that gives an instance, or all of a block, a state and leaves every other instance as it is.
// base was loaded with opts and has no errors. It returns the edited folder and the edit in words, or base and nil if
// the files say so already or don't have the instance.
func SetState(
	ctx context.Context, base *lang.Folder, opts lang.Options, address spec.Address, state spec.Power,
) (*lang.Folder, *whatif.Edit, error) {
	have, want := statesOf(base.Spec), statesOf(base.Spec)
	for a := range want {
		if a == address || a.Block() == address {
			want[a] = state
		}
	}
	if maps.Equal(have, want) {
		return base, nil, nil
	}
	e, err := editorAt(base, whatif.Change{Address: address}, "state")
	if err != nil {
		return nil, nil, err
	}
	if catalog := base.Catalog(); catalog != nil { // What is shared meanwhile must not take part.
		opts.Catalog = func() (*spec.Spec, error) { return catalog, nil }
	}
	value, running := hcltext.Quote(string(state)), hcltext.Quote(string(spec.Running))
	for _, s := range append(e.callCandidates("state", value), e.candidatesFor("state", value, running)...) {
		opts.Overlay = maps.Clone(base.Saved())
		opts.Overlay[s.at.Filename] = s.applyTo(base.Saved()[s.at.Filename])
		edited, diags := lang.Load(ctx, base.Dir, opts)
		if !diags.HasErrors() && maps.Equal(statesOf(edited.Spec), want) {
			return edited, new(s.describe()), nil
		}
	}
	return nil, nil, fmt.Errorf("no edit was found that changes %s alone", address)
}

func statesOf(s *spec.Spec) map[spec.Address]spec.Power {
	states := make(map[spec.Address]spec.Power, len(s.Instances))
	for i := range s.Instances {
		states[s.Instances[i].Address] = cmp.Or(s.Instances[i].State, spec.Running)
	}
	return states
}

// callCandidates returns edits of the block that calls the subject's module, if an attribute of the subject is a
// variable of that module. Other calls share the module's own files.
func (e *editor) callCandidates(name, value string) (found []splice) {
	module := e.change.Address.Module()
	ref, ok := expressionOf(e.block.Body, name).(*hclsyntax.ScopeTraversalExpr)
	if module == "" || !ok || ref.Traversal.RootName() != "var" || len(ref.Traversal) != 2 {
		return nil
	}
	variable := e.source(ref.Traversal[1].SourceRange())[len("."):]
	fallback := `"running"`
	if written := e.definition("var", variable); written != nil && isLiteral(written) {
		fallback = e.source(written.Range())
	}
	for _, file := range slices.Sorted(maps.Keys(e.files)) {
		for _, b := range e.parse(file).Blocks {
			if b.Type == "module" && slices.Equal(b.Labels, []string{module.Label()}) {
				call := &editor{change: whatif.Change{Address: module}, files: e.files, parsed: e.parsed, block: b}
				call.key = keyOf(module)
				found = append(found, call.candidatesFor(variable, value, fallback)...)
			}
		}
	}
	return found
}
