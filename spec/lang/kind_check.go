package lang

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// The planner evaluates checks, so that they hold however a spec reaches it. Like a filter, an assertion is evaluated
// here as far as possible, and the rest is translated (deferred.go).

var assertTable = newBodyTable("assert block",
	addressOnly(newField("condition", "bool", func(a *arg, dst *spec.Assert) {
		dst.Condition = a.assertion(expr.Condition)
	})).mandatory().withDoc("what should be true once the plan is carried out"),
	addressOnly(newField("error_message", "string", func(a *arg, dst *spec.Assert) {
		dst.Message = a.assertion(expr.Message)
	})).mandatory().withDoc("the message if the condition is false"),
)

var checkTable = (&table[spec.Check]{
	kindName: "check",
	doc:      "Conditions that each plan for the spec should meet. They can read what the planner has decided.",
	single:   true,
	fields: []field[spec.Check]{
		newField("on_failure", `"warn" or "block"`, func(a *arg, c *spec.Check) {
			text, ok := a.text()
			c.Blocks = text == "block"
			if ok && !c.Blocks && text != "warn" {
				a.invalid(`on_failure is "warn" or "block", this is %q.`, text)
			}
		}).withDefaultDoc(`"warn"`).withDoc("whether a failure is a warning, or stops the plan from being applied"),
	},
	nested: []nestedBlock[spec.Check]{
		nestBlock(blockInfo{name: "assert", doc: "one condition; a check needs at least one"}, assertTable, nil,
			func(c *spec.Check) { c.Asserts = nil },
			func(a *arg, c *spec.Check, _ string, n spec.Assert) {
				n.Source = sourceOf(a.rng)
				if len(n.Condition) != 1 || n.Condition[0].Op != spec.OpTrue {
					c.Asserts = append(c.Asserts, n)
				}
			}),
	},
}).build("check block")

// evalChecks returns the checks of the folder and its modules, without the assertions that hold whatever is planned.
func (ev *evaluator) evalChecks() (all []spec.Check) {
	ev.walk(func(in *evaluator) {
		seen := map[string]*block{}
		for _, b := range in.top.checks {
			if old := seen[b.label]; old != nil {
				in.errorf(b.def, "Duplicate check", "The check %q is at %s already.", b.label, fileLine(old.def))
				continue
			}
			seen[b.label] = b
			if len(b.content.blocks) == 0 {
				in.reportMissing(b.def, "Missing assert",
					"A check needs at least one assert block, with a condition and an error_message.")
			}
			c := spec.Check{Address: spec.NewAddress("check", b.label).InModule(in.module).In(ev.tenant)}
			c.Source = b.source()
			if decodeOne(in, b, checkTable, &c); len(c.Asserts) > 0 {
				all = append(all, c)
			}
		}
	})
	return all
}

// assertion translates an expression of an assert block. It returns nil after a mistake.
func (a *arg) assertion(purpose expr.Purpose) spec.Expr {
	a.refs = references(a.expr)
	for _, t := range a.refs {
		if hasKey(a.scope.iterators, t.RootName()) {
			continue
		}
		if t.RootName() == expr.PlanName {
			a.failed = !a.ev.requirePlan(t) || a.failed
		} else {
			a.failed = !a.ev.requireForOutput([]hcl.Traversal{t}) || a.failed
		}
	}
	if a.failed {
		return nil
	}
	t := &translator{arg: a, check: true}
	if purpose == expr.Condition && !t.isDeferred(a.expr) {
		// The verdict alone reveals little, so it may be about a sensitive value.
		v, ok := a.evaluate()
		if v, _ = v.UnmarkDeep(); !ok {
			return nil
		}
		a.expr = hcl.StaticExpr(v, a.expr.Range())
		if holds, ok := a.boolean(); ok {
			return spec.Expr{{Op: map[bool]spec.Op{true: spec.OpTrue, false: spec.OpFalse}[holds]}}
		}
		return nil
	}
	return t.compile(purpose, expr.CompileCheck)
}

// requirePlan checks the part of a reference to plan that depends on the spec.
func (ev *evaluator) requirePlan(t hcl.Traversal) bool {
	attr, _ := stepName(t, 1)
	kind := map[string]string{"headroom": "flavor", "hosts": "host"}[attr]
	if kind != "" && ev.tenant != "" {
		ev.refError(t, "Not known here", "plan.%s is about the hosts, so only the host stack can read it.", attr)
		return false
	}
	key, keyed := stepName(t, 2)
	if kind == "" || !keyed || ev.errors > 0 {
		return true
	}
	var names []string
	blocks := &spec.Spec{Flavors: gatherElements[spec.Flavor](ev.root, "flavor")}
	if kind == "host" {
		blocks = &spec.Spec{Hosts: gatherElements[spec.Host](ev.root, "host")}
	}
	for head := range blocks.Heads() {
		names = append(names, head.Name)
	}
	if !slices.Contains(names, key) {
		ev.refError(t, "Unknown "+kind, "plan.%s has an entry for each %s, by its name. There is no %q.%s",
			attr, kind, key, didYouMean(key, names))
		return false
	}
	return true
}

// decided translates a reference of a check to instances or modules. It returns false for any other reference.
func (t *translator) decided(at hcl.Range, ref hcl.Traversal) bool {
	ev := t.arg.ev
	label, named := stepName(ref, 1)
	switch call := ev.callOf(ref); {
	case !t.check || slices.Contains(t.locals, ref.RootName()):
		return false
	case call != nil:
		t.module(at, call, ref)
	case ref.RootName() != "instance":
		return false
	case named:
		t.traverse(at, ref[2:], func() { t.instances(at, ev.kinds["instance"].byLabel[label]) })
	default:
		list := ev.kinds["instance"].list
		t.traverse(at, ref[1:], func() {
			t.add(at, spec.Term{Op: spec.OpMap, Operands: 2 * len(list)})
			for _, b := range list {
				t.constant(at, str(b.label))
				t.instances(at, b)
			}
		})
	}
	return true
}

// instances adds the name of an instance block. The spec has no trace of one without elements.
func (t *translator) instances(at hcl.Range, b *block) {
	switch {
	case b.size() == 0 && b.repeat == byCount:
		t.add(at, spec.Term{Op: spec.OpList})
	case b.size() == 0:
		t.add(at, spec.Term{Op: spec.OpMap})
	default:
		key := map[repeatMode]string{byCount: spec.KeyCount, byKey: spec.KeyForEach}[b.repeat]
		t.add(at, spec.Term{Op: spec.OpName, Text: string(b.address), Key: key})
	}
}

// module translates a reference to a call, with the expressions of its late outputs in their place.
func (t *translator) module(at hcl.Range, call *moduleCall, ref hcl.Traversal) {
	name, named := call.outputName(ref)
	names := []string{name}
	if !named { // The others might be sensitive, or use functions that the planner lacks.
		names = slices.DeleteFunc(attributeNames(t.arg.nativeExpr()),
			func(name string) bool { return !hasKey(call.source.late, name) })
	}
	outputs := func(child *evaluator) {
		wanted := slices.DeleteFunc(slices.Clone(child.outputs),
			func(o *output) bool { return len(names) > 0 && !slices.Contains(names, o.name) })
		t.add(at, spec.Term{Op: spec.OpMap, Operands: 2 * len(wanted)})
		for _, o := range wanted {
			t.constant(at, str(o.name))
			t.output(at, child, o)
		}
	}
	switch i := call.elementOf(ref); {
	case i >= 0 && named:
		t.traverse(at, ref[call.outputStep()+1:], func() {
			call.eachOutput(ref, func(child *evaluator, o *output) { t.output(at, child, o) })
		})
	case i >= 0:
		t.traverse(at, ref[call.outputStep():], func() { outputs(call.instances[i]) })
	default:
		t.traverse(at, ref[2:], func() {
			if call.repeat == byCount {
				t.add(at, spec.Term{Op: spec.OpList, Operands: len(call.instances)})
			} else {
				t.add(at, spec.Term{Op: spec.OpMap, Operands: 2 * len(call.instances)})
			}
			for n, child := range call.instances {
				if call.repeat == byKey {
					t.constant(at, str(call.keys[n]))
				}
				outputs(child)
			}
		})
	}
}

// attributeNames returns the names that an expression selects from anything.
func attributeNames(e hcl.Expression) (names []string) {
	node, ok := e.(hclsyntax.Node)
	if !ok {
		return nil
	}
	visit := func(n hclsyntax.Node) hcl.Diagnostics {
		var steps hcl.Traversal
		switch n := n.(type) {
		case *hclsyntax.ScopeTraversalExpr:
			steps = n.Traversal
		case *hclsyntax.RelativeTraversalExpr:
			steps = n.Traversal
		}
		for i := range steps {
			if name, ok := stepName(steps, i); ok {
				names = append(names, name)
			}
		}
		return nil
	}
	_ = hclsyntax.VisitAll(node, visit)
	return names
}

// output translates an output of a module's instance.
func (t *translator) output(at hcl.Range, ev *evaluator, o *output) {
	switch {
	case len(t.terms) > spec.MaxExprTerms: // expr.CompileCheck refuses it.
	case o.value.broken || !o.late && !o.result.IsWhollyKnown():
		t.arg.failed = true // The output has reported the error.
	case o.sensitive || !o.late && o.result.ContainsMarked():
		t.fail(at, fmt.Sprintf("%s is sensitive and would become readable in a check.", ev.qualify(o.name)))
	case !o.late:
		t.constant(at, o.result)
	default:
		outer, locals := t.arg, t.locals
		t.arg, t.locals = o.arg(ev, nil), nil
		t.translate(t.arg.nativeExpr())
		outer.failed = outer.failed || t.arg.failed
		t.arg, t.locals = outer, locals
	}
}

// splat translates LIST[*].attribute as a for expression.
func (t *translator) splat(e *hclsyntax.SplatExpr) {
	const element = "element"
	at := e.Range()
	var steps hcl.Traversal
	each := e.Each
	if relative, ok := each.(*hclsyntax.RelativeTraversalExpr); ok {
		each, steps = relative.Source, relative.Traversal
	}
	if each != hclsyntax.Expression(e.Item) {
		t.fail(at, "In a check, only attributes and constant indexes can follow [*]. Write [for x in LIST : ...].")
		return
	}
	t.add(at, spec.Term{Op: spec.OpFor, Operands: 2, Text: element})
	t.translate(e.Source)
	t.traverse(at, steps, func() { t.add(at, spec.Term{Op: spec.OpName, Text: element}) })
}

// mapLoop translates a for expression that makes a map as two that make its keys and its values.
func (t *translator) mapLoop(e *hclsyntax.ForExpr) {
	keys, values := *e, *e
	keys.KeyExpr, keys.ValExpr, values.KeyExpr = nil, e.KeyExpr, nil
	t.add(e.Range(), spec.Term{Op: spec.OpCall, Text: "zipmap", Operands: 2})
	t.loop(&keys)
	t.loop(&values)
}
