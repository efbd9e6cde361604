package lang

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"github.com/novaplan/novaplan/spec"
)

// savedModule holds the outputs of a module's instance: the early ones as values, the late ones as expressions. It
// lacks those that depend on something sensitive.
type savedModule struct {
	Address spec.Address `json:"address"`
	Dir     string       `json:"dir"` // relative to the spec's folder, if it lies in there
	SavedOutputs
}

func usesModules(refs []hcl.Traversal) bool {
	return slices.ContainsFunc(refs, func(t hcl.Traversal) bool { return t.RootName() == spec.ModuleKind })
}

// saveModules captures the instances of all modules, each after its parent. It notes in saved which outputs can be
// restored.
func (f *Folder) saveModules(saved map[*output]bool) []savedModule {
	if !slices.ContainsFunc(f.ev.outputs, func(o *output) bool { return usesModules(o.value.refs) }) {
		return nil
	}
	var instances []*evaluator
	f.ev.walk(func(in *evaluator) { instances = append(instances, in) })
	all := make([]savedModule, len(instances)-1)
	for i, in := range slices.Backward(instances[1:]) { // An output needs to know about those of its own modules.
		all[i] = savedModule{Address: in.module, Dir: in.workDir, SavedOutputs: f.saveScope(in, saved)}
		if inside, err := filepath.Rel(f.ev.dir, in.workDir); err == nil && filepath.IsLocal(inside) {
			all[i].Dir = filepath.ToSlash(inside)
		}
	}
	return all
}

// hasSavedModules reports whether all outputs of modules that an output may read were saved.
func (ev *evaluator) hasSavedModules(o *output, saved map[*output]bool) bool {
	all := true
	for _, t := range o.value.refs {
		if call := ev.callOf(t); call != nil {
			call.eachOutput(t, func(_ *evaluator, inner *output) { all = all && saved[inner] })
		}
	}
	return all
}

// saveValue returns the value of an early output with its type, or nil if it must not be saved.
func saveValue(v cty.Value) []byte {
	if v.ContainsMarked() || !v.IsWhollyKnown() || hasLogin(v) {
		return nil
	}
	raw, _ := ctyjson.Marshal(v, cty.DynamicPseudoType) // An output that needs it is then restored as sensitive.
	return raw
}

// restoreModules is the inverse of saveModules.
func (ev *evaluator) restoreModules(s *spec.Spec, all []savedModule) error {
	for _, m := range all {
		parent := ev
		if outer := m.Address.Module(); outer != "" {
			parent = ev.modules[outer]
		}
		if parent == nil || parent.calls[m.Address.Label()] == nil {
			return fmt.Errorf("saved outputs: %s isn't as it was saved", m.Address)
		}
		call, dir := parent.calls[m.Address.Label()], filepath.FromSlash(m.Dir)
		if len(call.instances) >= call.size() {
			return fmt.Errorf("saved outputs: %s isn't as it was saved", m.Address)
		}
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(ev.dir, dir)
		}
		child := parent.addInstance(call, dir)
		if first := call.instances[0]; first == child {
			child.base.Functions = child.functions()
		} else {
			child.base.Functions = first.base.Functions
		}
		if err := child.restoreScope(s, m.SavedOutputs); err != nil {
			return err
		}
		call.failed = len(call.instances) < call.size()
	}
	return nil
}

// restoreCall adds a call. It counts as failed until it has all its instances.
func (ev *evaluator) restoreCall(b *block, source spec.Source) {
	b.kind, b.failed = moduleTable, b.size() > 0
	b.def = hcl.Range{Filename: source.File, Start: hcl.Pos{Line: source.Line}}
	ev.addCall(&moduleCall{block: b})
}
