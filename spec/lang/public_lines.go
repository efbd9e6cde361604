package lang

import (
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// publicLines returns spec.Secret.Public for the attribute, whose value v is the given text.
//
// A mark covers a whole string, and a search for the secret would miss it in an encoded form. The expression is
// therefore evaluated again with a placeholder for each sensitive value. A line that comes out the same can't hold one.
func (a *arg) publicLines(v cty.Value, text string) string {
	if !v.ContainsMarked() {
		return spec.AllLines
	}
	ctx := a.context().NewChild()
	ctx.Variables = map[string]cty.Value{}
	roots := map[string]map[string]cty.Value{}
	for _, t := range a.refs {
		name, named := firstAttribute(t)
		if root := t.RootName(); named && (root == "var" || root == "local" || root == "each") {
			if roots[root] == nil {
				roots[root] = map[string]cty.Value{}
			}
			roots[root][name] = a.withPlaceholders(t[:2])
		}
	}
	for root, attrs := range roots {
		ctx.Variables[root] = cty.ObjectVal(attrs)
	}
	budget, reported := a.ev.budget, a.ev.stopReported
	blank, diags := a.ev.evaluate(a.expr, ctx)
	a.ev.budget, a.ev.stopReported = budget, reported
	if diags.HasErrors() || blank.IsMarked() || !blank.IsKnown() || blank.IsNull() || blank.Type() != cty.String {
		return ""
	}
	known := map[string]bool{}
	for line := range strings.Lines(blank.AsString()) {
		known[line] = true
	}
	var public []byte
	for line := range strings.Lines(text) {
		if public = append(public, '0'); known[line] {
			public[len(public)-1] = '1'
		}
	}
	return string(public)
}

// withPlaceholders returns the value of a reference such as var.x, with a placeholder for each sensitive part.
func (a *arg) withPlaceholders(t hcl.Traversal) cty.Value {
	name := traversalText(t)
	if v, ok := a.ev.placeholders[name]; ok && t.RootName() != "each" {
		return v
	}
	v, _ := t.TraverseAbs(a.context()) // After an error it is unknown, and no line is public.
	if a.ev.placeholders == nil {
		a.ev.placeholders = map[string]cty.Value{}
	}
	a.ev.placeholders[name] = replaceSensitive(v)
	return a.ev.placeholders[name]
}

func replaceSensitive(v cty.Value) cty.Value {
	switch {
	case v.IsMarked():
		return cty.StringVal("(sensitive)")
	case !v.ContainsMarked():
		return v
	case v.Type().IsMapType() || v.Type().IsObjectType():
		attrs := v.AsValueMap()
		for name, attr := range attrs {
			attrs[name] = replaceSensitive(attr)
		}
		return cty.ObjectVal(attrs)
	}
	elements := v.AsValueSlice()
	for i, element := range elements {
		elements[i] = replaceSensitive(element)
	}
	return cty.TupleVal(elements)
}
