package lang

import (
	"math"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

// A deferred attribute is one that the planner evaluates, for each request and candidate. The language evaluates every
// part of it that needs neither, with all its functions and references, and translates the rest to a spec.Expr.

// deferredField returns the field of such an attribute. After a mistake, set gets nil.
func deferredField[T any](name, typ string, purpose expr.Purpose, set func(*T, spec.Expr)) field[T] {
	f := newField(name, typ, func(a *arg, dst *T) {
		if e := a.deferred(purpose); !a.null {
			set(dst, e)
		}
	})
	f.deferred = true
	return f
}

func isPlacementFact(t hcl.Traversal) bool {
	return t.RootName() == expr.RequestName || t.RootName() == expr.CandidateName
}

// refuseBlockForFact refuses instance or host in a deferred attribute where request or candidate must be meant.
func (ev *evaluator) refuseBlockForFact(t hcl.Traversal) bool {
	if ev.currentField == nil || !ev.currentField.deferred {
		return false
	}
	label, named := stepName(t, 1)
	if root := t.RootName(); root != "instance" && (root != "host" || !named || ev.kinds[root].find(label) != nil) {
		return false
	}
	ev.refError(t, "Unknown reference",
		"In a filter or weigher, the instance is called request and the host is called candidate.")
	return true
}

// deferred translates and checks the attribute. It returns nil for a mistake, and for null.
func (a *arg) deferred(purpose expr.Purpose) spec.Expr {
	return (&translator{arg: a}).compile(purpose, expr.Compile)
}

// compile translates the whole attribute, and reports the mistakes that check finds in the result.
func (t *translator) compile(
	purpose expr.Purpose, check func(spec.Expr, expr.Purpose) (*expr.Program, []expr.Mistake),
) spec.Expr {
	a := t.arg
	if t.translate(a.nativeExpr()); a.failed {
		return nil
	}
	a.null = len(t.terms) == 1 && t.terms[0].Op == spec.OpNull
	if a.null {
		return nil
	}
	_, mistakes := check(t.terms, purpose)
	for _, m := range mistakes {
		detail := "In " + a.name + ", " + m.Problem + "."
		if m.Unknown != "" {
			detail += suggestFrom(m.Unknown, m.Known)
		}
		t.fail(t.ranges[m.Term], detail)
	}
	if a.failed {
		return nil
	}
	return t.terms
}

// nativeExpr returns the attribute's syntax tree. In the JSON syntax that is the template in its string.
func (a *arg) nativeExpr() hcl.Expression {
	if _, native := a.expr.(hclsyntax.Expression); native {
		return a.expr
	}
	source, diags := a.expr.Value(nil) // Without a context, a string stays as it is written.
	if diags.HasErrors() || source.Type() != cty.String || source.IsNull() {
		return a.expr
	}
	rng := a.expr.Range()
	start := hcl.Pos{Line: rng.Start.Line, Column: rng.Start.Column + 1, Byte: rng.Start.Byte + 1}
	template, diags := hclsyntax.ParseTemplate([]byte(source.AsString()), rng.Filename, start)
	if diags.HasErrors() {
		return a.expr // Evaluating it reports the same errors.
	}
	return template
}

// translator builds a spec.Expr.
type translator struct {
	arg    *arg
	terms  spec.Expr
	ranges []hcl.Range // parallel to terms
	check  bool        // the attribute belongs to a check block
	locals []string    // the variables of the enclosing for expressions
}

func (t *translator) add(at hcl.Range, term spec.Term) {
	t.terms, t.ranges = append(t.terms, term), append(t.ranges, at)
}

// apply adds a term and translates its operands.
func (t *translator) apply(at hcl.Range, term spec.Term, operands ...hclsyntax.Expression) {
	term.Operands = len(operands)
	t.add(at, term)
	for _, e := range operands {
		t.translate(e)
	}
}

func (t *translator) fail(at hcl.Range, detail string) {
	t.arg.failed = true
	t.arg.ev.errorOnce(at, "Invalid expression", detail)
}

// isDeferred reports whether only the planner can evaluate e.
func (t *translator) isDeferred(e hcl.Expression) bool {
	return slices.ContainsFunc(e.Variables(), func(ref hcl.Traversal) bool {
		if t.check && (ref.RootName() == expr.PlanName || t.arg.ev.isLate(ref)) {
			return true
		}
		return isPlacementFact(ref) || slices.Contains(t.locals, ref.RootName())
	})
}

// subject names what only the planner knows, for messages.
func (t *translator) subject() string {
	if t.check {
		return "what the planner decides"
	}
	return "request or candidate"
}

var operators = map[*hclsyntax.Operation]spec.Op{
	hclsyntax.OpLogicalOr: "||", hclsyntax.OpLogicalAnd: "&&", hclsyntax.OpEqual: "==", hclsyntax.OpNotEqual: "!=",
	hclsyntax.OpLessThan: "<", hclsyntax.OpLessThanOrEqual: "<=",
	hclsyntax.OpGreaterThan: ">", hclsyntax.OpGreaterThanOrEqual: ">=",
	hclsyntax.OpAdd: "+", hclsyntax.OpSubtract: "-",
	hclsyntax.OpMultiply: "*", hclsyntax.OpDivide: "/", hclsyntax.OpModulo: "%",
	hclsyntax.OpLogicalNot: spec.OpNot, hclsyntax.OpNegate: spec.OpNegate,
}

func (t *translator) translate(e hcl.Expression) {
	switch splat, isSplat := e.(*hclsyntax.SplatExpr); {
	case len(t.terms) > spec.MaxExprTerms: // Compiling refuses it.
	case !t.isDeferred(e):
		t.evaluate(e)
	case isSplat && t.check:
		t.splat(splat)
	default:
		t.translateDeferred(e)
	}
}

func (t *translator) translateDeferred(e hcl.Expression) {
	switch at := e.Range(); e := e.(type) {
	case *meteredExpr:
		t.translate(e.Expression)
	case *measuredPart:
		t.translate(e.Expression)
	case *hclsyntax.ParenthesesExpr:
		t.translate(e.Expression)
	case *hclsyntax.TemplateWrapExpr:
		t.translate(e.Wrapped)
	case *hclsyntax.ScopeTraversalExpr:
		if t.decided(at, e.Traversal) {
			return
		}
		t.traverse(at, e.Traversal[1:], func() {
			t.add(e.Traversal[0].SourceRange(), spec.Term{Op: spec.OpName, Text: e.Traversal.RootName()})
		})
	case *hclsyntax.RelativeTraversalExpr:
		t.traverse(at, e.Traversal, func() { t.translate(e.Source) })
	case *hclsyntax.IndexExpr:
		t.apply(at, spec.Term{Op: spec.OpGet}, e.Collection, e.Key)
	case *hclsyntax.UnaryOpExpr:
		t.apply(at, spec.Term{Op: operators[e.Op]}, e.Val)
	case *hclsyntax.BinaryOpExpr:
		t.apply(at, spec.Term{Op: operators[e.Op]}, e.LHS, e.RHS)
	case *hclsyntax.ConditionalExpr:
		t.apply(at, spec.Term{Op: spec.OpIf}, e.Condition, e.TrueResult, e.FalseResult)
	case *hclsyntax.TemplateExpr:
		term := spec.Term{Op: spec.OpTemplate}
		if len(e.Parts) == 1 { // It would be printed as "${x}", which is x itself and not a string.
			term = spec.Term{Op: spec.OpCall, Text: "tostring"}
		}
		t.apply(at, term, e.Parts...)
	case *hclsyntax.TupleConsExpr:
		t.apply(at, spec.Term{Op: spec.OpList}, e.Exprs...)
	case *hclsyntax.ObjectConsExpr:
		var parts []hclsyntax.Expression
		for _, item := range e.Items {
			parts = append(parts, item.KeyExpr, item.ValueExpr)
		}
		t.apply(at, spec.Term{Op: spec.OpMap}, parts...)
	case *hclsyntax.ObjectConsKeyExpr:
		t.translate(e.Wrapped)
	case *hclsyntax.FunctionCallExpr:
		if e.ExpandFinal {
			t.fail(at, "Arguments that depend on "+t.subject()+" can't be expanded with ...; list them.")
		}
		t.apply(at, spec.Term{Op: spec.OpCall, Text: e.Name}, e.Args...)
	case *hclsyntax.ForExpr:
		t.loop(e)
	default:
		t.fail(at, "This kind of expression can't be applied to "+t.subject()+". Write [for x in LIST : ...] "+
			"for a splat, and join for a %{ for } directive.")
	}
}

// traverse adds a chain of attributes and constant indexes. The last step is the outermost term.
func (t *translator) traverse(at hcl.Range, steps hcl.Traversal, addSource func()) {
	for range steps {
		t.add(at, spec.Term{Op: spec.OpGet, Operands: 2})
	}
	addSource()
	for _, step := range steps {
		switch step := step.(type) {
		case hcl.TraverseAttr:
			t.add(step.SrcRange, spec.Term{Op: spec.OpString, Text: step.Name})
		case hcl.TraverseIndex:
			t.constant(step.SrcRange, step.Key)
		}
	}
}

func (t *translator) loop(e *hclsyntax.ForExpr) {
	if e.KeyExpr != nil && t.check && !e.Group {
		t.mapLoop(e)
		return
	}
	if e.KeyExpr != nil {
		t.fail(e.Range(), "A for expression over "+t.subject()+" can only make a list: [for x in LIST : ...].")
		return
	}
	inner := []hclsyntax.Expression{e.ValExpr}
	if e.CondExpr != nil {
		inner = append(inner, e.CondExpr)
	}
	t.add(e.Range(), spec.Term{Op: spec.OpFor, Operands: 1 + len(inner), Key: e.KeyVar, Text: e.ValVar})
	t.translate(e.CollExpr)
	t.locals = append(t.locals, e.KeyVar, e.ValVar)
	for _, part := range inner {
		t.translate(part)
	}
	t.locals = t.locals[:len(t.locals)-2]
}

// evaluate adds the value of a part that needs neither request nor candidate.
func (t *translator) evaluate(e hcl.Expression) {
	part := *t.arg
	part.expr, part.failed = e, false
	if v, ok := part.plainValue(); ok {
		t.constant(e.Range(), v)
	} else {
		t.arg.failed = true
	}
}

func (t *translator) constant(at hcl.Range, v cty.Value) {
	switch typ := v.Type(); {
	case len(t.terms) > spec.MaxExprTerms: // expr.Compile refuses it.
	case v.IsNull():
		t.add(at, spec.Term{Op: spec.OpNull})
	case typ == cty.Bool && v.True():
		t.add(at, spec.Term{Op: spec.OpTrue})
	case typ == cty.Bool:
		t.add(at, spec.Term{Op: spec.OpFalse})
	case typ == cty.String:
		t.add(at, spec.Term{Op: spec.OpString, Text: v.AsString()})
	case typ == cty.Number:
		n, _ := v.AsBigFloat().Float64()
		if math.IsInf(n, 0) {
			t.fail(at, "This number is too large for a filter or weigher.")
		}
		t.add(at, spec.Term{Op: spec.OpNumber, Number: n + 0}) // The sum has no negative zero.
	case typ.IsMapType(), typ.IsObjectType():
		t.add(at, spec.Term{Op: spec.OpMap, Operands: 2 * v.LengthInt()})
		for key, element := range v.Elements() {
			t.constant(at, key)
			t.constant(at, element)
		}
	case v.CanIterateElements():
		t.add(at, spec.Term{Op: spec.OpList, Operands: v.LengthInt()})
		for _, element := range v.Elements() {
			t.constant(at, element)
		}
	default:
		t.fail(at, "A block can't be compared with request or candidate. Write its .name.")
	}
}
