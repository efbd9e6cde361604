package lang

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/novaplan/novaplan/internal/textfile"
)

// templateFile renders a file with variables.
func (r *fileReader) templateFile(args []cty.Value, _ cty.Type) (cty.Value, error) {
	expr, err := r.loadTemplate(args[0].AsString())
	if err != nil {
		return cty.NilVal, err
	}
	return r.render(args[0].AsString(), expr, args[1])
}

// templateString renders a text with variables.
func (r *fileReader) templateString(args []cty.Value, _ cty.Type) (cty.Value, error) {
	const name = "of templatestring"
	expr, err := r.parseTemplate(name, []byte(args[0].AsString()))
	if err != nil {
		return cty.NilVal, err
	}
	return r.render(name, expr, args[1])
}

// render evaluates a template. The template functions aren't available in it, which rules out recursion.
func (r *fileReader) render(name string, expr hclsyntax.Expression, vars cty.Value) (cty.Value, error) {
	if t := vars.Type(); !t.IsObjectType() && !t.IsMapType() {
		return cty.NilVal, function.NewArgErrorf(1, "wants an object with the template's variables")
	}
	ctx := &hcl.EvalContext{Variables: vars.AsValueMap(), Functions: map[string]function.Function{}}
	for fn, f := range r.ev.base.Functions {
		if fn != "templatefile" && fn != "templatestring" {
			ctx.Functions[fn] = f
		}
	}
	for _, t := range expr.Variables() {
		if _, ok := ctx.Variables[t.RootName()]; !ok {
			return cty.NilVal, fmt.Errorf("template %q, line %d: there is no variable %q; it is given %s. "+
				"One of the guest's shell is written $${%s}", name, t.SourceRange().Start.Line, t.RootName(),
				joinOr(sortedKeys(ctx.Variables)), t.RootName())
		}
	}
	v, diags := r.ev.evaluate(expr, ctx)
	if diags.HasErrors() {
		return cty.NilVal, fmt.Errorf("template %q: %w", name, diags)
	}
	return v, nil
}

func (r *fileReader) loadTemplate(name string) (hclsyntax.Expression, error) {
	if e, ok := r.templates[name]; ok {
		return e, nil
	}
	src, err := r.read(name)
	if err != nil {
		return nil, err
	}
	r.noteBOM(name, src)
	src, _, err = textfile.Decode(src)
	if err != nil {
		return nil, fmt.Errorf("template %q, %w", name, err)
	}
	expr, err := r.parseTemplate(name, src)
	if err == nil {
		r.templates[name] = expr
	}
	return expr, err
}

func (r *fileReader) parseTemplate(name string, src []byte) (hclsyntax.Expression, error) {
	if exceeded := scanTemplate(src, r.ev.lim); exceeded != nil {
		return nil, fmt.Errorf("template %q: %w", name, exceeded)
	}
	expr, diags := hclsyntax.ParseTemplate(src, name, hcl.InitialPos)
	if hint := templateShellHint(src); diags.HasErrors() && hint != "" {
		return nil, fmt.Errorf("template %q, %s", name, hint)
	}
	if diags.HasErrors() {
		return nil, fmt.Errorf("template %q: %w", name, diags)
	}
	if number := findInterpolatedNumber(expr); number != nil {
		n := numberText(number.Val.AsBigFloat())
		return nil, fmt.Errorf("template %q, line %d: ${%s} is the number %s here. "+
			"If the guest's shell is to read it, write $${%s}, here and in similar places",
			name, number.SrcRange.Start.Line, n, n, n)
	}
	before := r.ev.errors
	r.ev.meterLoops(expr, src)
	if r.ev.errors > before {
		return nil, fmt.Errorf("template %q exceeds a limit", name)
	}
	return expr, nil
}
