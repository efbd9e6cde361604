package lang

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// meteredExpr wraps the body of a for expression and counts its evaluations. HCL can't be interrupted, and 200 bytes of
// nested for expressions can run for minutes.
type meteredExpr struct {
	hclsyntax.Expression
	ev *evaluator
}

// evalAbort is the panic value with which a limit aborts evaluation; evaluate recovers it. Returning an error isn't
// enough, because a for expression continues with its next element.
type evalAbort struct{ cause error }

func (m *meteredExpr) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	if err := m.ev.spendStep(); err != nil {
		panic(evalAbort{err})
	}
	return m.Expression.Value(ctx)
}

// evaluate evaluates expr within the limits. Every expression that isn't a constant must be evaluated through it.
func (ev *evaluator) evaluate(expr hcl.Expression, ctx *hcl.EvalContext) (v cty.Value, diags hcl.Diagnostics) {
	stop := func(cause error) {
		r := expr.Range()
		v, diags = cty.DynamicVal, nil
		if ev.stopReported {
			return // One report is enough, since nothing more is evaluated.
		}
		ev.stopReported = true
		diags = hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Evaluation stopped", Subject: &r,
			Detail: fmt.Sprintf("To keep an expression from running forever, evaluation was stopped: %s.", cause)}}
	}
	if ev.budget < 0 {
		stop(ev.spendStep())
		return v, diags
	}
	defer func() {
		switch r := recover().(type) {
		case nil:
			if err := ev.abortCause(); err != nil && diags.HasErrors() {
				stop(err) // A function recovered the panic and returned it as an error.
			}
		case evalAbort:
			if errors.Is(r.cause, errTooLarge) {
				rng := expr.Range()
				v, diags = cty.DynamicVal, hcl.Diagnostics{
					{Severity: hcl.DiagError, Summary: "Value too large", Subject: &rng,
						Detail: fmt.Sprintf("A value is limited to %d characters, "+
							"where an element of a list or map counts as %d.", ev.lim.Value, elementWeight)},
				}
				return
			}
			stop(r.cause)
		default:
			// A bug in a library must not take a server down, and its message may quote a secret.
			rng := expr.Range()
			v = cty.DynamicVal
			diags = hcl.Diagnostics{{Severity: hcl.DiagError, Summary: "Evaluation failed", Subject: &rng,
				Detail: "This expression made the evaluator itself fail. Please report it; " +
					"writing it in another way may help."}}
		}
	}()
	defer func(was int) { ev.templateBytes = was }(ev.templateBytes) // Restore the count of the enclosing expression.
	ev.templateBytes = 0
	if ev.hasLargeValue {
		ev.measureTemplates(expr)
	}
	defer func(was hcl.Expression) { ev.evaluating = was }(ev.evaluating)
	ev.evaluating = expr
	v, diags = expr.Value(ctx)
	ev.explainIndexErrors(expr, diags)
	return v, diags
}

// stopEvaluating makes all further expressions unknown. It follows the report of a limit that the text itself exceeds.
func (ev *evaluator) stopEvaluating() { ev.budget, ev.stopReported = -1, true }

func (ev *evaluator) abortCause() error {
	if ev.budget < 0 {
		return ev.spendStep()
	}
	return ev.ctx.Err()
}

// meterLoops wraps the body of every for expression under node in a meteredExpr. src is the source of node.
func (ev *evaluator) meterLoops(node hclsyntax.Node, src []byte) {
	if !mentionsFor(src) {
		return
	}
	w := &meterWalker{ev: ev}
	hclsyntax.Walk(node, w) // The walker adds its diagnostics to ev.
}

// mentionsFor is a cheap prefilter for meterLoops, without false negatives.
func mentionsFor(src []byte) bool {
	for {
		i := bytes.Index(src, []byte("for"))
		if i < 0 {
			return false
		}
		src = src[i+3:]
		if len(src) == 0 || src[0] != '_' {
			return true
		}
	}
}

type meterWalker struct {
	ev    *evaluator
	depth int
}

func (w *meterWalker) Enter(node hclsyntax.Node) hcl.Diagnostics {
	f, ok := node.(*hclsyntax.ForExpr)
	if !ok {
		return nil
	}
	w.depth++
	if w.depth == w.ev.lim.ForNesting+1 {
		w.ev.errorf(f.Range(), "Limit exceeded", "for expressions can be nested %d deep.", w.ev.lim.ForNesting)
		w.ev.stopEvaluating()
	}
	// Tree walkers don't know meteredExpr and see only its children. The parentheses keep a bare reference visible to
	// them.
	f.ValExpr = &meteredExpr{
		ev: w.ev, Expression: &hclsyntax.ParenthesesExpr{Expression: f.ValExpr, SrcRange: f.ValExpr.Range()},
	}
	return nil
}

func (w *meterWalker) Exit(node hclsyntax.Node) hcl.Diagnostics {
	if _, ok := node.(*hclsyntax.ForExpr); ok {
		w.depth--
	}
	return nil
}
