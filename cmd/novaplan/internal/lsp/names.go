package lsp

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// name is what a reference, or the beginning of one, stands for: var, var.size, host.kvm["a"].labels. Its members and
// elements follow from its type, unless the text of the files says more.
type name struct {
	typ         cty.Type
	detail, doc string
	at          hcl.Range // the declaration, or else that of the name that it is a part of
	declared    bool      // at is its own
	required    bool      // it is a variable without a default

	members map[string]*name
	element *name
	block   *lang.BlockDoc // describes the members that are arguments too
	module  string         // the folder whose outputs are its members
}

// folder is what the files of a folder declare.
type folder struct {
	dir     string
	files   []*source
	roots   map[string]*name // var, local, module, path and each type of block
	outputs map[string]*name
}

// index reads folders for one request.
type index struct {
	*workspace
	folders map[string]*folder
	edited  *source // replaces the open file of its path
}

func (x *index) folder(dir string) *folder {
	if f := x.folders[dir]; f != nil {
		return f
	}
	f := &folder{dir: dir, outputs: map[string]*name{}, roots: map[string]*name{
		"path": {typ: cty.Object(map[string]cty.Type{"module": cty.String, "root": cty.String})},
	}}
	x.folders[dir] = f
	if shared := specdir.ReadKeptCatalog(dir).Spec; shared != nil {
		for head := range shared.Heads() {
			n := &name{typ: cty.DynamicPseudoType, detail: "shared block"}
			if doc := language().blocks[head.Address.Kind()]; doc != nil && doc.Object != cty.NilType {
				n.typ, n.block = doc.Object, doc
			}
			if head.Address != head.Address.Block() {
				n = &name{typ: cty.Map(n.typ), detail: n.detail, element: n}
			}
			f.declare(head.Address.Kind(), head.Address.Label(), n)
		}
		for _, flavor := range shared.Flavors {
			if flavor.Address == flavor.Address.Block() {
				f.declared("flavor")[flavor.Address.Label()].doc = fmt.Sprintf("`vcpus = %d`, `ram = %q`, `disk = %q`",
					flavor.VCPUs, flavor.RAM.Written(), flavor.Disk.Written())
			}
		}
	}
	for _, path := range specFiles(dir, x.open) {
		file := x.read(path)
		if path == x.edited.path {
			file = x.edited
		}
		if file != nil {
			f.files = append(f.files, file)
			content, _, _ := file.file().Body.PartialContent(language().headers)
			for _, b := range content.Blocks {
				f.addBlock(b, file)
			}
		}
	}
	return f
}

func (f *folder) declare(root, label string, n *name) {
	if f.roots[root] == nil {
		f.roots[root] = &name{typ: cty.EmptyObject, members: map[string]*name{}}
	}
	f.roots[root].members[label] = n
}

// declared returns the variables, local values, modules or blocks below a root, by label.
func (f *folder) declared(root string) map[string]*name {
	if n := f.roots[root]; n != nil {
		return n.members
	}
	return nil
}

// telling lists the arguments that say something about the name of their block.
var telling = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{
	{Name: "count"}, {Name: "for_each"}, {Name: "description"}, {Name: "type"}, {Name: "default"}, {Name: "source"},
	{Name: "vcpus"}, {Name: "ram"}, {Name: "disk"},
}}

// asMarkdown keeps a description from becoming markup. An editor would fetch an image in it.
var asMarkdown = strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "[", `\[`, "<", `\<`, "&", `\&`,
	"#", `\#`, "~", `\~`)

func (f *folder) addBlock(b *hcl.Block, file *source) {
	if b.Type == "locals" {
		attrs, _ := b.Body.JustAttributes()
		for label, a := range attrs {
			n := nameOfValue(a.Expr, a.NameRange)
			n.detail = "local value"
			f.declare("local", label, n)
		}
		return
	}
	content, _, _ := b.Body.PartialContent(telling)
	args, doc := content.Attributes, language().blocks[b.Type]
	n := &name{typ: cty.DynamicPseudoType, detail: b.Type, at: b.DefRange}
	n.doc = asMarkdown.Replace(literalText(args["description"]))
	n.declared = true
	switch {
	case b.Type == "variable":
		if a := args["type"]; a != nil {
			if typ, _, diags := typeexpr.TypeConstraintWithDefaults(a.Expr); !diags.HasErrors() {
				n.typ, n.detail = typ, "variable of type "+typeexpr.TypeString(typ)
			}
		}
		n.required = args["default"] == nil
		f.declare("var", b.Labels[0], n)
		return
	case b.Type == "output":
		f.outputs[b.Labels[0]] = n
		return
	case b.Type == spec.ModuleKind:
		n.module = f.moduleFolder(literalText(args["source"]))
	case doc.Object != cty.NilType:
		n.typ, n.block, n.doc = doc.Object, doc, writtenSize(args, file)+doc.Description
	default:
		return
	}
	for _, repeat := range []string{"count", "for_each"} {
		if args[repeat] != nil {
			element := *n
			element.declared = false
			n.typ, n.detail, n.element, n.block = cty.Map(n.typ), n.detail+" with "+repeat, &element, nil
		}
	}
	f.declare(b.Type, b.Labels[0], n)
}

// writtenSize returns a paragraph with the size of a flavor or an instance as its block writes it, or "".
func writtenSize(args hcl.Attributes, file *source) string {
	var parts []string
	for _, label := range []string{"vcpus", "ram", "disk"} {
		if a := args[label]; a != nil {
			value := strings.Join(strings.Fields(string(a.Expr.Range().SliceBytes(file.text))), " ")
			parts = append(parts, fmt.Sprintf("`%s = %.80s`", label, strings.ReplaceAll(value, "`", "'")))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.Join(parts, ", ") + "\n\n"
}

// moduleFolder returns the folder that a module's source names, or "" if that isn't a path.
func (f *folder) moduleFolder(source string) string {
	switch {
	case platform.Rooted(source):
		return filepath.Clean(source)
	case strings.HasPrefix(source, "."):
		return filepath.Join(f.dir, source)
	}
	return ""
}

// literalText returns the value of an argument that is a plain string, or "". It evaluates nothing else, since that
// could take any time.
func literalText(a *hcl.Attribute) string {
	if a == nil {
		return ""
	}
	if native, ok := a.Expr.(hclsyntax.Expression); ok { // Without a context, a string in JSON is taken literally.
		template, ok := native.(*hclsyntax.TemplateExpr)
		if !ok || slices.ContainsFunc(template.Parts, func(e hclsyntax.Expression) bool {
			_, literal := e.(*hclsyntax.LiteralValueExpr)
			return !literal
		}) {
			return ""
		}
	}
	if v, diags := a.Expr.Value(nil); !diags.HasErrors() && v.Type() == cty.String && v.IsKnown() && !v.IsNull() {
		return v.AsString()
	}
	return ""
}

// nameOfValue returns the name of an expression, with the keys of the objects that are written out in it. The first
// element of a list or object stands for all.
func nameOfValue(expr hcl.Expression, at hcl.Range) *name {
	n := &name{typ: cty.DynamicPseudoType, at: at, declared: true}
	switch e := expr.(type) {
	case *hclsyntax.TemplateExpr:
		n.typ = cty.String
	case *hclsyntax.LiteralValueExpr:
		n.typ = e.Val.Type()
	case *hclsyntax.TupleConsExpr:
		if len(e.Exprs) > 0 {
			n.element = nameOfValue(e.Exprs[0], at)
			n.element.declared = false
		}
	case *hclsyntax.ObjectConsExpr:
		n.members = map[string]*name{}
		for _, item := range e.Items {
			key := hcl.ExprAsKeyword(item.KeyExpr)
			if wrapped, ok := item.KeyExpr.(*hclsyntax.ObjectConsKeyExpr); ok && key == "" {
				key = literalText(&hcl.Attribute{Expr: wrapped.Wrapped})
			}
			member := nameOfValue(item.ValueExpr, item.KeyExpr.Range())
			if key != "" {
				n.members[key] = member
			}
			if n.element == nil {
				n.element = new(*member)
				n.element.declared = false
			}
		}
	}
	return n
}

// membersOf returns what can follow a name after a dot.
func (x *index) membersOf(n *name) map[string]*name {
	switch {
	case n == nil || n.module != "" && n.element != nil:
		return nil
	case n.module != "":
		return x.folder(n.module).outputs
	case n.members != nil || !n.typ.IsObjectType():
		return n.members
	}
	n.members = map[string]*name{}
	for label, typ := range n.typ.AttributeTypes() {
		n.members[label] = &name{typ: typ, at: n.at}
		if a := argumentOf(n.block, label); a != nil {
			n.members[label].doc = a.Description
		}
	}
	return n.members
}

// blocksIn returns what can follow a module in an address: the types of its blocks.
func (x *index) blocksIn(n *name) map[string]*name {
	if n == nil || n.module == "" {
		return nil
	}
	roots := maps.Clone(x.folder(n.module).roots)
	maps.DeleteFunc(roots, func(root string, _ *name) bool { return language().blocks[root] == nil })
	return roots
}

// elementOf returns what a name stands for with an index.
func elementOf(n *name) *name {
	switch {
	case n == nil:
		return nil
	case n.element == nil && n.typ.IsCollectionType():
		return &name{typ: n.typ.ElementType(), at: n.at}
	}
	return n.element
}

// argumentOf returns an argument of a block, which may be nil.
func argumentOf(b *lang.BlockDoc, label string) *lang.ArgumentDoc {
	for i := 0; b != nil && i < len(b.Arguments); i++ {
		if b.Arguments[i].Name == label {
			return &b.Arguments[i]
		}
	}
	return nil
}

// summary says in a few words what a name is.
func (n *name) summary() string {
	if n.detail != "" {
		return n.detail
	}
	return n.typ.FriendlyNameForConstraint()
}
