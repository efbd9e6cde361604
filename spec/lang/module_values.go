package lang

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// Values enter a module as variables and leave it as outputs. An output is late if it reads what the planner decides.
// Only outputs and checks can use a late one; the others are early, and are values like any other.

// evalArgument gives a variable of a module's instance its value, once.
func (ev *evaluator) evalArgument(v *variable) {
	if ev.call == nil || v.state == finished {
		return
	}
	name := ev.qualify("var." + v.name)
	item := ev.call.args[v.name]
	switch {
	case v.state == running:
		ev.reportCycle(name)
		return
	case item == nil: // checkArguments has reported a variable without a default.
		ev.resolveVariable(v, &inputs{failed: map[string]bool{v.name: true}})
		v.state = finished
		return
	}
	defer func(was *fieldInfo) { ev.currentField = was }(ev.currentField)
	v.state, ev.currentField = running, nil
	if ev.enter(name, item.rng) && !item.broken && ev.parent.require(item.refs, ev.call.block, nil) {
		a := ev.callArg(v.name, item)
		raw, ok := a.evaluate()
		item.broken = !ok || !ev.checkValueSize(raw, a)
		if !item.broken { // One report does for all elements.
			if !v.sensitive {
				v.subject = item.expr.Range()
				a.warnNumbers(v.typ)
			}
			ev.assignVariable(v, raw)
		}
	}
	ev.leave()
	v.state = finished
}

// variableRoot returns the value of var in a module, and whether all its variables are evaluated.
func (ev *evaluator) variableRoot() (root cty.Value, complete bool) {
	attrs, complete := map[string]cty.Value{}, true
	for name, v := range ev.variables {
		attrs[name], complete = v.value, complete && v.state == finished
	}
	return cty.ObjectVal(attrs), complete
}

// findLateOutputs finds the late outputs of a module, whose own modules are loaded.
func (s *moduleSource) findLateOutputs() {
	s.late = map[string]bool{}
	for _, o := range s.template.outputs {
		s.late[o.name] = slices.ContainsFunc(o.value.refs, s.template.isLate)
	}
}

// isLate reports whether a reference is to instances, or may be to a late output.
func (ev *evaluator) isLate(t hcl.Traversal) bool {
	call := ev.callOf(t)
	if call == nil || call.source == nil {
		return t.RootName() == "instance"
	}
	if name, named := call.outputName(t); named {
		return call.source.late[name]
	}
	for _, late := range call.source.late {
		if late {
			return true
		}
	}
	return false
}

// callOf returns the call that a reference names, or nil.
func (ev *evaluator) callOf(t hcl.Traversal) *moduleCall {
	if name, ok := stepName(t, 1); ok && t.RootName() == spec.ModuleKind {
		return ev.calls[name]
	}
	return nil
}

// outputStep returns the position of the output's name in a reference to the call.
func (call *moduleCall) outputStep() int {
	if call.repeat != once || call.content != nil && call.repetition() != once {
		return 3
	}
	return 2
}

// outputName returns the output that a reference to the call names, if it goes that far.
func (call *moduleCall) outputName(t hcl.Traversal) (string, bool) {
	return stepName(t, call.outputStep())
}

// elementOf returns the index of the element that a reference to an expanded call names, or -1 if it names none.
func (call *moduleCall) elementOf(t hcl.Traversal) int {
	if call.repeat == once {
		return 0
	}
	if len(t) > 2 {
		if i, reason := call.findElement(stepKey(t[2])); reason == "" {
			return i
		}
	}
	return -1
}

// stepKey returns an attribute or index as a key.
func stepKey(step hcl.Traverser) cty.Value {
	if attr, ok := step.(hcl.TraverseAttr); ok {
		return str(attr.Name)
	}
	if index, ok := step.(hcl.TraverseIndex); ok && !index.Key.IsNull() {
		return index.Key
	}
	return cty.False // No element has that key.
}

// eachOutput calls visit for the outputs that a reference to an expanded call may read.
func (call *moduleCall) eachOutput(t hcl.Traversal, visit func(*evaluator, *output)) {
	instances := call.instances
	if i := call.elementOf(t); i >= 0 && i < len(instances) {
		instances = instances[i : i+1]
	}
	name, named := call.outputName(t)
	for _, child := range instances {
		for _, o := range child.outputs {
			if !named || o.name == name {
				visit(child, o)
			}
		}
	}
}

// findCall returns the call that a reference or address names. It reports an error if there is none.
func (ev *evaluator) findCall(t hcl.Traversal) *moduleCall {
	call := ev.callOf(t)
	if name, named := stepName(t, 1); !named {
		ev.refError(t, "Invalid reference", "A module is named module.label, and its output module.label.name.")
	} else if call == nil {
		ev.reportMissing(t.SourceRange(), "Unknown module", fmt.Sprintf("There is no block module %q.%s",
			name, didYouMeanIn("module.", name, sortedKeys(ev.calls))))
	}
	return call
}

// requireModule evaluates the outputs that a reference may read. Late ones are refused unless mayBeLate is set.
func (ev *evaluator) requireModule(t hcl.Traversal, mayBeLate bool) bool {
	call := ev.findCall(t)
	if call == nil {
		return false
	}
	if !ev.expandCall(call) {
		ev.errors++ // The call has reported the error.
		return false
	}
	name, named := call.outputName(t)
	if attr, ok := stepName(t, 2); ok && call.repeat != once && call.elementOf(t) < 0 && hasKey(call.source.late, attr) {
		ev.refError(t, "Invalid reference", "%s is repeated: pick one element, as in %s[KEY].%s, or write "+
			"[for m in %[1]s : m.%[3]s].", call.title(), call.title(), attr)
		return false
	}
	switch late, declared := call.source.late[name]; {
	case named && !declared:
		ev.reportMissing(t.SourceRange(), "Unknown output", fmt.Sprintf("The module in %s has no output %q.%s",
			call.source.shown, name, didYouMean(name, sortedKeys(call.source.late))))
		return false
	case late && !mayBeLate:
		ev.refError(t, "Not known here", "%s", lateOutputText(name))
		return false
	}
	call.eachOutput(t, func(child *evaluator, o *output) {
		if mayBeLate || !o.late {
			child.evalOutput(o)
		}
	})
	return true
}

func lateOutputText(name string) string {
	return fmt.Sprintf("The output %q reads instances, about which the planner decides. It can be used in output and "+
		"check blocks only, and directly rather than through a local value.", name)
}

// lateOutputHint explains a missing attribute that is a late output, or returns "".
func (ev *evaluator) lateOutputHint(name string) string {
	for _, call := range ev.callList {
		if call.source != nil && call.source.late[name] {
			return " " + lateOutputText(name)
		}
	}
	return ""
}

// evalOutput decodes an output of a module's instance and evaluates what it refers to, once. An early one then has its
// value. That is unknown after a mistake, and a late one is marked as broken.
func (ev *evaluator) evalOutput(o *output) {
	name := ev.qualify("output." + o.name)
	switch o.state {
	case finished:
		return
	case running:
		ev.reportCycle(name)
		return
	}
	defer func(was *fieldInfo) { ev.currentField = was }(ev.currentField)
	o.state, ev.currentField = running, nil
	o.value.broken = !ev.enter(name, o.rng) || !ev.decodeOutput(o)
	if !o.late && !o.value.broken {
		o.result = ev.moduleOutput(o, nil)
	}
	ev.leave()
	o.state, ev.call.valueIsFresh = finished, false
}

// moduleOutput evaluates an output of a module's instance, in ctx if that isn't nil. The result keeps its marks.
func (ev *evaluator) moduleOutput(o *output, ctx *hcl.EvalContext) cty.Value {
	a := o.arg(ev, ctx)
	v, ok := a.evaluate()
	switch {
	case !ok || !o.late && !ev.checkValueSize(v, a):
		return cty.DynamicVal
	case o.sensitive:
		return v.Mark(sensitiveMark(ev.qualify(o.name)))
	}
	return v
}

// moduleRoot returns the value of the name module, with the calls that refs name.
func (ev *evaluator) moduleRoot(refs []hcl.Traversal, valueOf func(*moduleCall) cty.Value) cty.Value {
	attrs := map[string]cty.Value{}
	for _, t := range refs {
		if call := ev.callOf(t); call != nil && !hasKey(attrs, call.label) {
			attrs[call.label] = valueOf(call)
		}
	}
	return cty.ObjectVal(attrs)
}

// earlyValue returns the value of a call with the early outputs that are evaluated so far.
func (call *moduleCall) earlyValue() cty.Value {
	if !call.valueIsFresh {
		call.value, call.valueIsFresh = call.valueWith(nil), call.state == finished
	}
	return call.value
}

// valueWith returns the value of a call: an object of outputs, or a tuple or object of those if it is repeated. Of the
// late outputs it has the given ones.
func (call *moduleCall) valueWith(late map[*output]cty.Value) cty.Value {
	if call.state != finished || call.failed {
		return cty.DynamicVal
	}
	elements, byName := make([]cty.Value, len(call.instances)), map[string]cty.Value{}
	for i, child := range call.instances {
		attrs := map[string]cty.Value{}
		for _, o := range child.outputs {
			if v, ok := late[o]; ok {
				attrs[o.name] = v
			} else if !o.late && o.state != waiting {
				attrs[o.name] = o.result
			}
		}
		elements[i] = cty.ObjectVal(attrs)
		if call.repeat == byKey {
			byName[call.keys[i]] = elements[i]
		}
	}
	switch call.repeat {
	case byCount:
		return cty.TupleVal(elements)
	case byKey:
		return cty.ObjectVal(byName)
	}
	return elements[0]
}

// bind returns the context of an output of ev, with the instances and the late outputs that refs name.
func (m *objectBuilder) bind(ev *evaluator, refs []hcl.Traversal) *hcl.EvalContext {
	ctx := ev.context(refs).NewChild()
	ctx.Variables = map[string]cty.Value{}
	if usesInstances(refs) {
		if !hasKey(m.instances, ev) {
			m.instances[ev] = m.buildBlocks(ev)
		}
		ctx.Variables["instance"] = m.instances[ev]
	}
	for _, t := range refs {
		if call := ev.callOf(t); call != nil {
			call.eachOutput(t, m.evalLate)
		}
	}
	ctx.Variables[spec.ModuleKind] = ev.moduleRoot(refs,
		func(call *moduleCall) cty.Value { return call.valueWith(m.late) })
	return ctx
}

// evalLate evaluates an output of a module's instance if it is late, once.
func (m *objectBuilder) evalLate(ev *evaluator, o *output) {
	if !o.late || hasKey(m.late, o) {
		return
	}
	m.late[o] = cty.DynamicVal
	if !o.value.broken && !ev.usesFailedInstances(o.value.refs) {
		m.late[o] = ev.moduleOutput(o, m.bind(ev, o.value.refs))
	}
}
