package lang

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/novaplan/novaplan/spec"
)

// SavedOutputs holds everything needed to evaluate a folder's outputs later, when the folder may have changed: the
// expressions, the values that they refer to, and the counts and keys of repeated blocks. It contains nothing
// sensitive.
type SavedOutputs struct {
	Outputs []savedOutput              `json:"outputs,omitempty"`
	Roots   map[string]json.RawMessage `json:"roots,omitempty"` // typed values of var, local, host, ...
	Blocks  []savedBlock               `json:"blocks,omitempty"`
	Tenant  string                     `json:"tenant,omitempty"` // the prefix of the blocks' addresses
	// Shared holds the blocks of other stacks that outputs can reach other than through Roots.
	Shared  *spec.Spec    `json:"shared,omitempty"`
	Modules []savedModule `json:"modules,omitempty"` // only if an output reads one
}

type savedOutput struct {
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	Text        string          `json:"text,omitempty"` // the source; empty for a sensitive output
	File        string          `json:"file"`
	Start       hcl.Pos         `json:"start"`
	Value       json.RawMessage `json:"value,omitempty"` // instead of Text, for an early output of a module
}

type savedBlock struct {
	Kind   string      `json:"kind"`
	Label  string      `json:"label"`
	Repeat repeatMode  `json:"repeat"`
	Keys   []string    `json:"keys,omitempty"`
	Count  int         `json:"count,omitempty"`
	Source spec.Source `json:"source,omitzero"` // of a module block
}

// restorableKinds are the kinds of block whose elements outputs look up.
var restorableKinds = []string{"instance", "zone"}

// SaveOutputs captures the outputs for RestoreOutputs. An output that depends on a sensitive value is restored as
// sensitive, even if it isn't declared so.
func (f *Folder) SaveOutputs() SavedOutputs {
	restorable := map[*output]bool{}
	modules := f.saveModules(restorable)
	s := f.saveScope(f.ev, restorable)
	s.Tenant, s.Shared, s.Modules = f.ev.tenant, f.sharedForOutputs(), modules
	return s
}

// saveScope captures the outputs of the folder or of a module's instance. It notes in restorable which of them are.
func (f *Folder) saveScope(ev *evaluator, restorable map[*output]bool) (s SavedOutputs) {
	roots := map[string]map[string]cty.Value{}
	for _, o := range ev.outputs {
		saved := savedOutput{
			Name: o.name, Description: o.description, File: o.value.rng.Filename, Start: o.value.rng.Start,
		}
		if ev != f.ev && !o.late {
			saved.Value = saveValue(o.result)
		} else if !o.sensitive && ev.hasSavedModules(o, restorable) && ev.saveRoots(o, roots) {
			saved.Text = f.outputSource(o)
		}
		restorable[o] = saved.Text != "" || saved.Value != nil
		if restorable[o] || ev == f.ev {
			s.Outputs = append(s.Outputs, saved)
		}
	}
	s.Roots = make(map[string]json.RawMessage, len(roots))
	for name, attrs := range roots {
		raw, err := ctyjson.Marshal(cty.ObjectVal(attrs), cty.DynamicPseudoType)
		if err != nil {
			continue // An output that needs this root will report it as missing.
		}
		s.Roots[name] = raw
	}
	for _, kind := range restorableKinds {
		for _, b := range ev.kinds[kind].list {
			s.Blocks = append(s.Blocks, savedBlock{kind, b.label, b.repeat, b.keys, b.count, spec.Source{}})
		}
	}
	for _, c := range ev.callList {
		s.Blocks = append(s.Blocks, savedBlock{spec.ModuleKind, c.label, c.repeat, c.keys, c.count, sourceOf(c.def)})
	}
	return s
}

// sharedForOutputs returns the part of the catalog that restored outputs may need, or nil.
func (f *Folder) sharedForOutputs() *spec.Spec {
	ev, c := f.ev, f.ev.catalog.spec
	if !ev.catalog.adopted || len(ev.outputs) == 0 {
		return nil
	}
	if ev.tenant == "" { // The saved roots lack the blocks that the host stack borrows.
		keep := func(a spec.Address) bool { return a.Tenant() != "" && !ev.declares(a) }
		return &spec.Spec{
			Flavors: keepBlocks(c.Flavors, keep), Images: keepBlocks(c.Images, keep),
			Networks: keepBlocks(c.Networks, keep), Groups: keepBlocks(c.Groups, keep),
			Keypairs: keepBlocks(c.Keypairs, keep), SecurityGroups: keepBlocks(c.SecurityGroups, keep),
		}
	}
	if !slices.ContainsFunc(ev.outputs, func(o *output) bool {
		return usesInstances(o.value.refs) || usesModules(o.value.refs)
	}) {
		return nil
	}
	used := map[spec.Address]bool{}
	for i := range f.Spec.Instances {
		for _, a := range f.Spec.Instances[i].References() {
			used[*a] = true
		}
	}
	keep := func(a spec.Address) bool { return used[a] }
	return &spec.Spec{
		Zones: c.Zones, Hosts: c.Hosts, Flavors: keepBlocks(c.Flavors, keep),
		Images: keepBlocks(c.Images, keep), Networks: keepBlocks(c.Networks, keep),
	}
}

// declares reports whether the folder has a block with the kind and label of a.
func (ev *evaluator) declares(a spec.Address) bool {
	k := ev.kinds[a.Kind()]
	return k != nil && k.byLabel[a.Label()] != nil
}

// outputSource returns the source text of an output: the whole value attribute, or only its expression in JSON.
func (f *Folder) outputSource(o *output) string {
	file := f.Files[o.value.rng.Filename]
	rng := o.value.rng
	if strings.HasSuffix(rng.Filename, ".json") {
		rng = o.value.expr.Range()
	}
	if file == nil || !rng.CanSliceBytes(file.Bytes) {
		return ""
	}
	return string(rng.SliceBytes(file.Bytes))
}

// saveRoots adds the values that an output depends on to roots. It returns false if any of them is sensitive or
// unknown.
func (ev *evaluator) saveRoots(o *output, roots map[string]map[string]cty.Value) bool {
	ctx := ev.rootContext(o.value.refs)
	found := map[string]map[string]cty.Value{}
	for _, t := range o.value.refs {
		name := t.RootName()
		value, ok := ev.base.Variables[name]
		if v, there := ctx.Variables[name]; there {
			value, ok = v, true
		}
		if !ok || name == "instance" || name == spec.ModuleKind {
			continue
		}
		if value.IsMarked() || !value.IsKnown() || !value.Type().IsObjectType() {
			return false
		}
		if found[name] == nil {
			found[name] = map[string]cty.Value{}
		}
		for attr, v := range value.AsValueMap() {
			if step, isAttr := firstAttribute(t); isAttr && step != attr {
				continue
			}
			if v.ContainsMarked() || !v.IsWhollyKnown() || hasLogin(v) {
				return false
			}
			found[name][attr] = v
		}
	}
	for name, attrs := range found {
		if roots[name] == nil {
			roots[name] = map[string]cty.Value{}
		}
		maps.Copy(roots[name], attrs)
	}
	return true
}

// firstAttribute returns the attribute that follows the root of a traversal: x for var.x.
func firstAttribute(t hcl.Traversal) (string, bool) {
	if len(t) < 2 {
		return "", false
	}
	step, ok := t[1].(hcl.TraverseAttr)
	return step.Name, ok
}

// RestoreOutputs returns a Folder that holds only s and the saved outputs, for calling [Folder.Outputs]. Paths in the
// outputs are relative to dir.
func RestoreOutputs(ctx context.Context, dir string, s *spec.Spec, saved SavedOutputs) (*Folder, error) {
	ev := newEvaluator(ctx, dir, Options{})
	f := &Folder{Dir: dir, Spec: s, Files: map[string]*hcl.File{}, ev: ev}
	ev.tenant, ev.catalog.spec = saved.Tenant, saved.Shared
	ev.adoptCatalog()
	if err := ev.restoreScope(s, saved); err != nil {
		return nil, err
	}
	if err := ev.restoreModules(s, saved.Modules); err != nil {
		return nil, err
	}
	return f, nil
}

// restoreScope is the inverse of saveScope.
func (ev *evaluator) restoreScope(s *spec.Spec, saved SavedOutputs) error {
	for name, raw := range saved.Roots {
		v, err := ctyjson.Unmarshal(raw, cty.DynamicPseudoType)
		if err != nil {
			return fmt.Errorf("saved outputs: %s: %w", name, err)
		}
		ev.base.Variables[name] = v
	}
	for _, b := range saved.Blocks {
		restored := &block{label: b.Label, address: spec.NewAddress(b.Kind, b.Label).InModule(ev.module).In(ev.tenant),
			repeat: b.Repeat, keys: b.Keys, count: b.Count, state: finished, expanded: true}
		switch b.Kind {
		case spec.ModuleKind:
			ev.restoreCall(restored, b.Source)
			continue
		case "instance":
			restored.elements = elementsOf(restored, s.Instances)
		case "zone":
			restored.elements = elementsOf(restored, s.Zones)
		default:
			return fmt.Errorf("saved outputs: no block is a %s", b.Kind)
		}
		if !restored.hasAllElements() {
			return fmt.Errorf("saved outputs: %s isn't as it was saved", restored.address)
		}
		kind := ev.kinds[b.Kind]
		restored.kind = kind.kind
		kind.list, kind.byLabel[b.Label] = append(kind.list, restored), restored
	}
	for _, o := range saved.Outputs {
		restored, err := ev.restoreOutput(o)
		if err != nil {
			return err
		}
		ev.outputs = append(ev.outputs, restored)
	}
	return nil
}

// hasAllElements reports whether all elements of a restored block are there.
func (b *block) hasAllElements() bool {
	switch out := b.elements.(type) {
	case []spec.Instance:
		return len(out) == b.size()
	case []spec.Zone:
		return len(out) == b.size()
	}
	return false
}

// elementsOf returns the elements of a block in its order.
func elementsOf[T any, B spec.Block[T]](b *block, all []T) []T {
	at := make(map[spec.Address]*T, len(all))
	for i := range all {
		at[B(&all[i]).Head().Address] = &all[i]
	}
	var out []T
	for i := range b.size() {
		if e := at[b.elementAddress(i)]; e != nil {
			out = append(out, *e)
		}
	}
	return out
}

// restoreOutput parses a saved output, keeping its original source position.
func (ev *evaluator) restoreOutput(o savedOutput) (*output, error) {
	rng := hcl.Range{Filename: o.File, Start: o.Start, End: o.Start}
	restored := &output{name: o.Name, description: o.Description, sensitive: o.Text == "", rng: rng}
	restored.state, restored.late = finished, o.Value == nil
	if !restored.late {
		var err error
		restored.result, err = ctyjson.Unmarshal(o.Value, cty.DynamicPseudoType)
		if err != nil {
			return nil, fmt.Errorf("saved outputs: %s: %w", o.Name, err)
		}
		return restored, nil
	}
	var expr hcl.Expression = hcl.StaticExpr(cty.StringVal(""), rng)
	var diags hcl.Diagnostics
	switch {
	case o.Text == "":
	case strings.HasSuffix(o.File, ".json"):
		expr, diags = hcljson.ParseExpression([]byte(o.Text), o.File)
	default:
		var file *hcl.File
		text := []byte(o.Text + "\n")
		file, diags = hclsyntax.ParseConfig(text, o.File, o.Start)
		if diags.HasErrors() {
			break
		}
		body := file.Body.(*hclsyntax.Body)
		ev.meterLoops(body, text)
		for _, attr := range body.Attributes {
			expr = attr.Expr
		}
	}
	if diags.HasErrors() {
		return nil, fmt.Errorf("saved outputs: %s: %w", o.Name, diags)
	}
	restored.value = attrItem{expr: expr, rng: rng}
	if restored.sensitive {
		return restored, nil
	}
	restored.value.refs = references(expr)
	return restored, nil
}
