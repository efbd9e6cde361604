package patch

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/whatif"
)

// editor looks up syntax in the files of a folder. Its ranges refer to the bytes as saved, with their line endings.
type editor struct {
	change whatif.Change
	files  map[string][]byte
	parsed map[string]*hclsyntax.Body
	block  *hclsyntax.Block // defines the subject of the change; may be nil for a change of state
	key    cty.Value        // the subject's each.key or count.index, if any
	name   string           // the subject's name, if it is a host
}

func newEditor(base *lang.Folder, c whatif.Change) (*editor, error) {
	attribute, _ := c.Attribute()
	e, err := editorAt(base, c, attribute)
	if err == nil && attribute == "count" && e.block.Body.Attributes["for_each"] != nil {
		return nil, fmt.Errorf("%s has for_each there", c.Address)
	}
	return e, err
}

// editorAt returns an editor for an attribute of the block that defines the subject of c. If that block can't be
// edited, it returns an editor without one, and the reason.
func editorAt(base *lang.Folder, c whatif.Change, attribute string) (*editor, error) {
	e := &editor{change: c, files: base.Saved(), parsed: map[string]*hclsyntax.Body{}, key: keyOf(c.Address)}
	return e, e.findBlock(base, attribute)
}

// findBlock sets the block that defines an attribute of the subject, or returns why it can't be edited.
func (e *editor) findBlock(base *lang.Folder, attribute string) error {
	c := e.change
	at := base.Locate(c.Address, attribute)
	host := slices.IndexFunc(base.Spec.Hosts, func(h spec.Host) bool { return h.Address == c.Address })
	if at == nil || c.Mode != "" && host < 0 {
		return fmt.Errorf("they don't define %s", c.Address)
	}
	if host >= 0 {
		e.name = base.Spec.Hosts[host].Name
	}
	for _, b := range e.parse(at.Filename).Blocks {
		if b.Type == c.Address.Kind() && slices.Equal(b.Labels, []string{c.Address.Label()}) {
			e.block = b
		}
	}
	if e.block == nil {
		return fmt.Errorf("%s is JSON or isn't plain UTF-8", at.Filename)
	}
	return nil
}

// keyOf returns the each.key or count.index of an address. It is unknown if there is none.
func keyOf(a spec.Address) cty.Value {
	_, key := hcltext.KeyOf(a)
	expr, diags := hclsyntax.ParseExpression([]byte(key), "", hcl.InitialPos)
	if diags.HasErrors() {
		return cty.DynamicVal
	}
	value, _ := expr.Value(nil) // It is a literal.
	return value
}

// parse returns the body of a file, which is empty unless the file is in native syntax. It may lack the blocks of
// other instances than the subject.
func (e *editor) parse(name string) *hclsyntax.Body {
	if e.parsed[name] == nil {
		e.parsed[name] = &hclsyntax.Body{}
		src := lang.WithoutOtherInstances(e.files[name], e.change.Address.Label())
		if f, diags := hclsyntax.ParseConfig(src, name, hcl.InitialPos); !diags.HasErrors() {
			e.parsed[name] = f.Body.(*hclsyntax.Body)
		}
	}
	return e.parsed[name]
}

func (e *editor) source(r hcl.Range) string { return string(r.SliceBytes(e.files[r.Filename])) }

// constant returns the value of an expression that depends on nothing but the subject's key. Otherwise it is unknown.
func (e *editor) constant(expr hcl.Expression) cty.Value {
	v, diags := expr.Value(&hcl.EvalContext{Variables: map[string]cty.Value{
		"each":  cty.ObjectVal(map[string]cty.Value{"key": e.key}),
		"count": cty.ObjectVal(map[string]cty.Value{"index": e.key}),
	}})
	if diags.HasErrors() || v.IsNull() {
		return cty.DynamicVal
	}
	return v
}

// resolve follows references to the expression where a value is written, or returns nil. The folder was evaluated, so
// it has no cycles.
func (e *editor) resolve(expr hcl.Expression) hcl.Expression {
	switch x := expr.(type) {
	case *hclsyntax.ParenthesesExpr:
		return e.resolve(x.Expression)
	case *hclsyntax.IndexExpr:
		return e.member(e.resolve(x.Collection), e.constant(x.Key))
	case *hclsyntax.RelativeTraversalExpr:
		return e.traverse(e.resolve(x.Source), x.Traversal)
	case *hclsyntax.ScopeTraversalExpr:
		if len(x.Traversal) < 2 {
			return nil
		}
		step, _ := x.Traversal[1].(hcl.TraverseAttr)
		return e.traverse(e.resolve(e.definition(x.Traversal.RootName(), step.Name)), x.Traversal[2:])
	case *hclsyntax.FunctionCallExpr:
		switch {
		case (x.Name == "toset" || x.Name == "tomap") && len(x.Args) == 1:
			return e.resolve(x.Args[0])
		case x.Name == "lookup" && len(x.Args) >= 2:
			return e.member(e.resolve(x.Args[0]), e.constant(x.Args[1]))
		}
	}
	return expr
}

func (e *editor) traverse(expr hcl.Expression, steps hcl.Traversal) hcl.Expression {
	for _, step := range steps {
		switch s := step.(type) {
		case hcl.TraverseAttr:
			expr = e.member(expr, cty.StringVal(s.Name))
		case hcl.TraverseIndex:
			expr = e.member(expr, s.Key)
		}
	}
	return expr
}

// member resolves the value of a key in an object expression, or returns nil.
func (e *editor) member(expr hcl.Expression, key cty.Value) hcl.Expression {
	if object, ok := expr.(*hclsyntax.ObjectConsExpr); ok && key.IsKnown() {
		for _, it := range object.Items {
			if e.constant(it.KeyExpr).RawEquals(key) {
				return e.resolve(it.ValueExpr)
			}
		}
	}
	return nil
}

// definition returns the expression behind each.value, a local value or a variable. It returns nil for a sensitive
// variable, whose value must not appear in a patch.
func (e *editor) definition(root, name string) hcl.Expression {
	if root == "each" && name == "value" {
		return e.member(e.resolve(expressionOf(e.block.Body, "for_each")), e.key)
	}
	var given, written hcl.Expression
	declared := false
	for _, file := range slices.Sorted(maps.Keys(e.files)) {
		if path.Dir(file) != path.Dir(e.block.TypeRange.Filename) { // Each module has names of its own.
			continue
		}
		if !bytes.Contains(e.files[file], []byte(name)) { // This saves parsing most files of a large folder.
			continue
		}
		if expr := expressionOf(e.parse(file), name); expr != nil && strings.HasSuffix(file, lang.VarsSuffix) {
			given = expr
		}
		for _, b := range e.parse(file).Blocks {
			switch {
			case root == "local" && b.Type == "locals" && b.Body.Attributes[name] != nil:
				return expressionOf(b.Body, name)
			case root == "var" && b.Type == "variable" && slices.Contains(b.Labels, name):
				declared, written = b.Body.Attributes["sensitive"] == nil, expressionOf(b.Body, "default")
			}
		}
	}
	if !declared {
		return nil
	}
	return cmp.Or(given, written)
}

func expressionOf(body *hclsyntax.Body, name string) hcl.Expression {
	if a := body.Attributes[name]; a != nil {
		return a.Expr
	}
	return nil
}

// isLiteral reports whether an expression is a plain number, word or string.
func isLiteral(expr hcl.Expression) bool {
	template, ok := expr.(*hclsyntax.TemplateExpr)
	_, plain := expr.(*hclsyntax.LiteralValueExpr)
	return plain || ok && template.IsStringLiteral()
}
