package lsp

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/hcl-lang/decoder"
	hcllang "github.com/hashicorp/hcl-lang/lang"
	"github.com/hashicorp/hcl-lang/reference"
	"github.com/hashicorp/hcl-lang/schema"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// cursor is a position in an open file, with what surrounds it.
type cursor struct {
	*index
	here *folder
	pos  hcl.Pos

	roots     map[string]*name     // those of the folder, and each, count and the variables of loops
	top       *hclsyntax.Block     // may be nil, like the following
	attribute *hclsyntax.Attribute // the one whose value has the cursor
	argument  *lang.ArgumentDoc
}

// cursorAt returns nil if the file is in JSON.
func (w *workspace) cursorAt(file *source, pos hcl.Pos) *cursor {
	body := file.body()
	if body == nil {
		return nil
	}
	c := &cursor{index: &index{workspace: w, folders: map[string]*folder{}, edited: file}, pos: pos}
	c.here = &folder{}
	if dir := folderOf(file.path, w.open); dir != "" {
		c.here = c.folder(dir)
	}
	c.roots = map[string]*name{}
	if isSpec(file.path) { // Values of variables are constants.
		maps.Copy(c.roots, c.here.roots)
	}
	c.enter(body, nil)
	return c
}

// touches reports whether a position is in a range or just after it.
func touches(r hcl.Range, pos hcl.Pos) bool {
	return r.Start.Byte <= pos.Byte && pos.Byte <= r.End.Byte
}

// enter descends to the cursor from a body, which doc describes unless it is nil.
func (c *cursor) enter(body *hclsyntax.Body, doc *lang.BlockDoc) {
	for _, a := range body.Attributes {
		if touches(hcl.Range{Start: a.EqualsRange.End, End: a.Expr.Range().End}, c.pos) {
			c.attribute, c.argument = a, argumentOf(doc, a.Name)
			_ = hclsyntax.VisitAll(a.Expr, func(n hclsyntax.Node) hcl.Diagnostics {
				if loop, ok := n.(*hclsyntax.ForExpr); ok && touches(loop.Range(), c.pos) {
					c.roots[loop.ValVar] = c.valueIn(loop.CollExpr)
					if loop.KeyVar != "" {
						c.roots[loop.KeyVar] = &name{typ: cty.DynamicPseudoType}
					}
				}
				return nil
			})
		}
	}
	for _, b := range body.Blocks {
		if b.Range().ContainsPos(c.pos) && b.Body != nil {
			c.enter(b.Body, c.enterBlock(b, doc))
			return
		}
	}
}

// enterBlock adds the names that a block binds, and returns its description.
func (c *cursor) enterBlock(b *hclsyntax.Block, outer *lang.BlockDoc) *lang.BlockDoc {
	args, typ, iterator := b.Body.Attributes, b.Type, "each"
	if typ == "dynamic" && len(b.Labels) > 0 {
		if typ, iterator = b.Labels[0], b.Labels[0]; args["iterator"] != nil {
			iterator = hcl.ExprAsKeyword(args["iterator"].Expr)
		}
	}
	if a := args["for_each"]; a != nil && !touches(a.Range(), c.pos) {
		c.roots[iterator] = &name{typ: cty.EmptyObject, members: map[string]*name{
			"key": {typ: cty.String, doc: "The key of the element of for_each."}, "value": c.valueIn(a.Expr),
		}}
	}
	if a := args["count"]; a != nil && !touches(a.Range(), c.pos) {
		c.roots["count"] = &name{typ: cty.EmptyObject, members: map[string]*name{
			"index": {typ: cty.Number, doc: "The number of the element, from 0."},
		}}
	}
	switch {
	case c.top == nil:
		c.top = b
		return language().blocks[typ]
	case outer == nil || typ == "content":
		return outer
	}
	if i := slices.IndexFunc(outer.Blocks, func(d lang.BlockDoc) bool { return d.Name == typ }); i >= 0 {
		return &outer.Blocks[i]
	}
	return nil
}

// valueIn returns the name of an element of a collection, as a loop sees it.
func (c *cursor) valueIn(collection hclsyntax.Expression) *name {
	whole := cmp.Or(c.follow(collection, c.roots, nil), nameOfValue(collection, collection.Range()))
	value := *cmp.Or(elementOf(whole), &name{typ: cty.DynamicPseudoType})
	value.declared, value.doc = false, "The value of the current element."
	return &value
}

// use is a part of a reference, from its beginning, with what that stands for.
type use struct {
	*name
	rng hcl.Range
}

// follow returns what a reference stands for, or nil. If uses isn't nil, it adds the steps of expr's own traversal.
func (x *index) follow(expr hclsyntax.Expression, roots map[string]*name, uses *[]use) (n *name) {
	var steps hcl.Traversal
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		steps = e.Traversal
	case *hclsyntax.RelativeTraversalExpr:
		n, steps = x.follow(e.Source, roots, nil), e.Traversal
	case *hclsyntax.IndexExpr:
		return elementOf(x.follow(e.Collection, roots, nil))
	case *hclsyntax.SplatExpr:
		if each, ok := e.Each.(*hclsyntax.RelativeTraversalExpr); ok && each.Source == hclsyntax.Expression(e.Item) {
			n, steps = elementOf(x.follow(e.Source, roots, nil)), each.Traversal
		} else if e.Each == hclsyntax.Expression(e.Item) {
			return elementOf(x.follow(e.Source, roots, nil))
		}
	}
	for _, step := range steps {
		switch s := step.(type) {
		case hcl.TraverseRoot:
			n = roots[s.Name]
		case hcl.TraverseAttr:
			n = cmp.Or(x.membersOf(n)[s.Name], x.blocksIn(n)[s.Name])
		case hcl.TraverseIndex:
			if s.Key.Type() == cty.String && x.membersOf(n)[s.Key.AsString()] != nil {
				n = x.membersOf(n)[s.Key.AsString()]
			} else {
				n = elementOf(n)
			}
		}
		if n != nil && uses != nil {
			*uses = append(*uses, use{n, hcl.RangeBetween(steps[0].SourceRange(), step.SourceRange())})
		}
	}
	return n
}

// inputsOf returns the variables that the arguments of a module block set.
func (x *index) inputsOf(b *hclsyntax.Block, f *folder) map[string]*name {
	if b == nil || b.Type != spec.ModuleKind || len(b.Labels) != 1 {
		return nil
	}
	if call := f.declared(spec.ModuleKind)[b.Labels[0]]; call != nil && call.module != "" {
		return x.folder(call.module).declared("var")
	}
	return nil
}

// decoder returns hcl-lang's view of the file at the cursor.
func (c *cursor) decoder(targets reference.Targets) *decoder.PathDecoder {
	root := language().schema
	if isVariables(c.edited.path) {
		root = withVariables(schema.NewBodySchema(), c.here.declared("var"))
	} else if inputs := c.inputsOf(c.top, c.here); inputs != nil {
		call := root.Blocks[spec.ModuleKind].Copy()
		withVariables(call.Body, inputs)
		root = &schema.BodySchema{Blocks: maps.Clone(root.Blocks)}
		root.Blocks[spec.ModuleKind] = call
	}
	d, _ := decoder.NewDecoder(onePath{&decoder.PathContext{ // onePath returns no error.
		Schema: root, Functions: language().functions, ReferenceTargets: targets,
		Files: map[string]*hcl.File{c.edited.path: c.edited.file()},
	}}).Path(hcllang.Path{})
	return d
}

// withVariables adds an argument for each variable to body, and returns it.
func withVariables(body *schema.BodySchema, variables map[string]*name) *schema.BodySchema {
	for label, v := range variables {
		body.Attributes[label] = &schema.AttributeSchema{
			Description: hcllang.Markdown(v.doc), IsRequired: v.required, IsOptional: !v.required,
			Constraint: anyOf(v.typ),
		}
	}
	return body
}

// onePath gives hcl-lang the only folder that it is asked about.
type onePath struct{ context *decoder.PathContext }

func (onePath) Paths(context.Context) []hcllang.Path                     { return nil }
func (p onePath) PathContext(hcllang.Path) (*decoder.PathContext, error) { return p.context, nil }
