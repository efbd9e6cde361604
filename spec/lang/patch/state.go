package patch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

// SetState finds the edit that gives an instance, or all of a block, a state and leaves the rest of the spec as it is.
// It edits only the folder's own files. base was loaded with opts and has no errors. It returns the edited folder and
// the edit in words, which may quote the files, or base and nil if they say so already or don't have the instance.
func SetState(
	ctx context.Context, base *lang.Folder, opts lang.Options, address spec.Address, state spec.Power,
) (*lang.Folder, *whatif.Edit, error) {
	edited, s, err := findState(ctx, base, opts, address, state)
	if s == nil {
		return edited, nil, err
	}
	return edited, new(s.quotingOverridden().describe()), nil
}

// findState is SetState with the edit as a splice.
func findState(
	ctx context.Context, base *lang.Folder, opts lang.Options, address spec.Address, state spec.Power,
) (*lang.Folder, *splice, error) {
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
	if catalog := base.Catalog(); catalog != nil { // Blocks shared meanwhile must not take part.
		opts.Catalog = func() (*spec.Spec, error) { return catalog, nil }
	}
	value, running := hcltext.Quote(string(state)), hcltext.Quote(string(spec.Running))
	why := fmt.Errorf("no edit was found that changes %s alone", address)
	for _, s := range append(e.callCandidates("state", value), e.candidatesFor("state", value, running)...) {
		if !isOwnFile(base.Dir, s.at.Filename) {
			why = fmt.Errorf("%s isn't this folder's own, and others may use it", s.at.Filename)
			continue
		}
		opts.Overlay = maps.Clone(base.Saved())
		opts.Overlay[s.at.Filename] = s.applyTo(base.Saved()[s.at.Filename])
		edited, diags := lang.Load(ctx, base.Dir, opts)
		if !diags.HasErrors() && maps.Equal(statesOf(edited.Spec), want) && sameButStates(base.Spec, edited.Spec) {
			return edited, &s, nil
		}
	}
	return nil, nil, why
}

// isOwnFile reports whether a file of Folder.Saved lies in dir, with links followed. The name of a file from a git
// revision is no path, so it lies nowhere.
func isOwnFile(dir, name string) bool {
	if !filepath.IsAbs(name) {
		name = filepath.Join(dir, name)
	}
	root, rootErr := realPath(dir)
	file, fileErr := realPath(name)
	inside, err := filepath.Rel(root, file)
	return cmp.Or(rootErr, fileErr, err) == nil && filepath.IsLocal(inside)
}

func realPath(name string) (string, error) {
	absolute, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

// quotingOverridden returns s with words that show the expression which it overrides, on one line.
func (s splice) quotingOverridden() splice {
	switch old := strings.Join(strings.Fields(s.overrides), " "); {
	case old == "":
	case s.at.Empty():
		s.verb = "put this before " + old
	default:
		s.verb, s.shown = "replace "+old+" by", s.text
	}
	return s
}

// sameButStates reports whether two specs differ only in the states of instances and in positions.
func sameButStates(a, b *spec.Spec) bool {
	stateless := func(s spec.Spec) reflect.Value {
		s.Instances = slices.Clone(s.Instances)
		for i := range s.Instances {
			s.Instances[i].State = ""
		}
		return reflect.ValueOf(s)
	}
	return sameButPositions(stateless(*a), stateless(*b))
}

// sameButPositions is like reflect.DeepEqual, but skips each spec.Source, because an added line moves all below it.
// Comparing JSON would miss secrets.
func sameButPositions(a, b reflect.Value) bool {
	if !a.IsValid() || !b.IsValid() || a.Type() != b.Type() {
		return !a.IsValid() && !b.IsValid()
	}
	same := true
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		same = sameButPositions(a.Elem(), b.Elem())
	case reflect.Struct:
		for i := 0; same && i < a.NumField() && a.Type() != reflect.TypeFor[spec.Source](); i++ {
			same = sameButPositions(a.Field(i), b.Field(i))
		}
	case reflect.Slice, reflect.Array:
		same = a.Len() == b.Len()
		for i := 0; same && i < a.Len(); i++ {
			same = sameButPositions(a.Index(i), b.Index(i))
		}
	case reflect.Map:
		same = a.Len() == b.Len()
		for entry := a.MapRange(); same && entry.Next(); {
			same = sameButPositions(entry.Value(), b.MapIndex(entry.Key()))
		}
	default:
		same = a.Equal(b)
	}
	return same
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
