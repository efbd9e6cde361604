package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/novaplan/novaplan/internal/advise"
)

// content is a block body, in either syntax, matched against a schema. It is built once per body and decoded once per
// element of the block.
type content struct {
	attrs  []attrItem // in schema order
	blocks []blockItem
	header hcl.Range // where a missing attribute is reported

	shared bool // several blocks use this content; see equalBodies
	cached any  // the cached *sharedResult[T] of a shared content

	size ownSize // of an instance: what the element that is being decoded writes itself
}

// attrItem is one written attribute.
type attrItem struct {
	field  int // index in the schema
	expr   hcl.Expression
	rng    hcl.Range // of the whole attribute
	refs   []hcl.Traversal
	perKey bool // refers to count, each or an enclosing iterator
	broken bool // refers to something that doesn't exist or failed
}

// blockItem is one nested block, or a dynamic block that makes any number of them.
type blockItem struct {
	nested    int // index in the schema
	label     string
	labelExpr *attrItem // dynamic labels
	content   *content
	def       hcl.Range
	dynamic   *dynamicHeader
	perKey    bool
}

// dynamicHeader is the head of a dynamic block.
type dynamicHeader struct {
	forEach  attrItem
	iterator string
}

// attr returns the item of the named field, or nil.
func (c *content) attr(s *schema, name string) *attrItem {
	i, ok := s.index[name]
	if !ok {
		return nil
	}
	for n := range c.attrs {
		if c.attrs[n].field == i {
			return &c.attrs[n]
		}
	}
	return nil
}

// bodyReader matches block bodies against their schemas and collects the diagnostics.
type bodyReader struct {
	diags *hcl.Diagnostics
	path  []string // the types of the enclosing blocks
}

// readBody returns the content of body. The iterators are the names bound by enclosing dynamic blocks.
func (r *bodyReader) readBody(body hcl.Body, s *schema, def hcl.Range, iterators []string) *content {
	c := &content{header: def}
	if native, ok := body.(*hclsyntax.Body); ok {
		r.readNative(c, native, s, iterators)
	} else {
		r.readJSON(c, body, s, iterators)
	}
	return c
}

func (r *bodyReader) readNested(body hcl.Body, info *blockInfo, def hcl.Range, iterators []string) *content {
	r.path = append(r.path, info.name)
	defer func() { r.path = r.path[:len(r.path)-1] }()
	return r.readBody(body, info.schema, def, iterators)
}

func (r *bodyReader) readNative(c *content, body *hclsyntax.Body, s *schema, iterators []string) {
	c.attrs = make([]attrItem, 0, len(body.Attributes))
	for i := range s.fields {
		if a, ok := body.Attributes[s.fields[i].name]; ok {
			c.attrs = append(c.attrs, s.newItem(i, a.Expr, a.SrcRange, iterators))
		}
	}
	if len(c.attrs) < len(body.Attributes) {
		for name, a := range body.Attributes {
			if _, ok := s.index[name]; !ok {
				r.reportUnknown(s, "argument", name, a.NameRange)
			}
		}
	}
	for _, b := range body.Blocks {
		r.readBlock(c, s, b.Type, b.Labels, b.LabelRanges, b.Body, b.TypeRange, iterators)
	}
	r.checkCounts(c, s)
}

func (r *bodyReader) readJSON(c *content, body hcl.Body, s *schema, iterators []string) {
	got, diags := body.Content(s.json)
	*r.diags = append(*r.diags, diags...)
	if got == nil {
		return
	}
	for i := range s.fields {
		if a, ok := got.Attributes[s.fields[i].name]; ok {
			c.attrs = append(c.attrs, s.newItem(i, a.Expr, a.Range, iterators))
		}
	}
	for _, b := range got.Blocks {
		r.readBlock(c, s, b.Type, b.Labels, b.LabelRanges, b.Body, b.DefRange, iterators)
	}
	r.checkCounts(c, s)
}

// newItem returns the item for an attribute that sets the given field of s.
func (s *schema) newItem(field int, expr hcl.Expression, rng hcl.Range, iterators []string) attrItem {
	item := newAttrItem(field, expr, rng, iterators)
	if s.fields[field].address {
		// Only the keys in instance.web[count.index] are ever evaluated.
		item.refs = slices.DeleteFunc(item.refs, func(t hcl.Traversal) bool {
			return !slices.Contains(valueRoots, t.RootName()) && !slices.Contains(iterators, t.RootName())
		})
	}
	if s.fields[field].deferred {
		item.refs = slices.DeleteFunc(item.refs, isPlacementFact)
	}
	return item
}

func newAttrItem(field int, expr hcl.Expression, rng hcl.Range, iterators []string) attrItem {
	item := attrItem{field: field, expr: expr, rng: rng, refs: references(expr)}
	for _, t := range item.refs {
		root := t.RootName()
		item.perKey = item.perKey || root == "count" || root == "each" || slices.Contains(iterators, root)
	}
	return item
}

// references returns the variables that expr mentions, without walking the common simple cases.
func references(expr hcl.Expression) []hcl.Traversal {
	switch e := expr.(type) {
	case *hclsyntax.LiteralValueExpr:
		return nil
	case *hclsyntax.ScopeTraversalExpr:
		return []hcl.Traversal{e.Traversal}
	case *hclsyntax.TemplateExpr:
		if e.IsStringLiteral() {
			return nil
		}
	}
	return expr.Variables()
}

func (r *bodyReader) readBlock(
	c *content, s *schema, name string, labels []string, labelRanges []hcl.Range, body hcl.Body, def hcl.Range,
	iterators []string,
) {
	if name == "dynamic" && len(s.blocks) > 0 {
		r.readDynamic(c, s, labels, labelRanges, body, def, iterators)
		return
	}
	i, ok := s.nested[name]
	if !ok {
		r.reportUnknown(s, "block", name, def)
		return
	}
	info := &s.blocks[i]
	label := ""
	switch {
	case len(labels) > 1 || len(labels) == 1 && !info.labelled:
		r.errorf(labelRanges[len(labelRanges)-1], "Too many labels", "A %s block takes %s.",
			name, map[bool]string{true: "one label", false: "no label"}[info.labelled])
		return
	case len(labels) == 0 && info.labelRequired:
		r.errorf(def, "Missing label", "A %s block needs a label: %s \"name\" { ... }.", name, name)
		return
	case len(labels) == 1:
		label = labels[0]
	}
	item := blockItem{nested: i, label: label, def: def}
	item.content = r.readNested(body, info, def, iterators)
	item.perKey = item.content.variesByKey()
	c.blocks = append(c.blocks, item)
}

func (c *content) variesByKey() bool {
	return slices.ContainsFunc(c.attrs, func(a attrItem) bool { return a.perKey }) ||
		slices.ContainsFunc(c.blocks, func(b blockItem) bool { return b.perKey })
}

// hasBrokenAttr reports whether any attribute, including those of nested blocks, is broken.
func (c *content) hasBrokenAttr() bool {
	return slices.ContainsFunc(c.attrs, func(a attrItem) bool { return a.broken }) ||
		slices.ContainsFunc(c.blocks, func(b blockItem) bool { return b.content.hasBrokenAttr() })
}

var dynamicSchema = newSchema("dynamic block", []fieldInfo{
	{name: "for_each", typ: "list, set or map", required: true, doc: "one block is made per element"},
	{name: "iterator", typ: "name", doc: "the name of the element's variable; default is the block's type"},
	{name: "labels", typ: "list of strings", doc: "labels of the made blocks"},
}, []blockInfo{{name: "content", max: 1, doc: "the body of the made blocks"}}, nil)

func (r *bodyReader) readDynamic(
	c *content, s *schema, labels []string, labelRanges []hcl.Range, body hcl.Body, def hcl.Range, iterators []string,
) {
	if len(labels) != 1 {
		r.errorf(def, "Missing label", "A dynamic block names what it makes: dynamic \"nic\" { ... }.")
		return
	}
	i, ok := s.nested[labels[0]]
	if !ok {
		r.reportUnknown(s, "block", labels[0], labelRanges[0])
		return
	}
	attrs, content := r.dynamicParts(body, def)
	if content == nil || attrs["for_each"] == nil {
		r.errorf(def, "Incomplete dynamic block", "A dynamic block needs for_each and one content block.")
		return
	}
	d := &dynamicHeader{iterator: labels[0]}
	d.forEach = newAttrItem(0, attrs["for_each"].Expr, attrs["for_each"].Range, iterators)
	if it := attrs["iterator"]; it != nil {
		d.iterator = hcl.ExprAsKeyword(it.Expr)
		if d.iterator == "" {
			r.errorf(it.Expr.Range(), "Invalid iterator", "The iterator is a plain name, without quotes.")
			return
		}
	}
	inner := append(slices.Clone(iterators), d.iterator)
	item := blockItem{nested: i, def: def, dynamic: d}
	if l := attrs["labels"]; l != nil {
		li := newAttrItem(2, l.Expr, l.Range, inner)
		item.labelExpr = &li
	}
	item.content = r.readNested(content.Body, &s.blocks[i], def, inner)
	// A reference to the iterator alone doesn't make the block differ between keys, but that case isn't worth
	// detecting.
	item.perKey = d.forEach.perKey || item.content.variesByKey()
	c.blocks = append(c.blocks, item)
}

func (r *bodyReader) dynamicParts(body hcl.Body, def hcl.Range) (hcl.Attributes, *hcl.Block) {
	want := &hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "content"}}}
	for _, f := range dynamicSchema.fields {
		want.Attributes = append(want.Attributes, hcl.AttributeSchema{Name: f.name})
	}
	got, diags := body.Content(want)
	*r.diags = append(*r.diags, diags...)
	if got == nil || len(got.Blocks) != 1 {
		return nil, nil
	}
	return got.Attributes, got.Blocks[0]
}

// checkCounts reports nested blocks that occur too often. Dynamic blocks are counted when they are expanded.
func (r *bodyReader) checkCounts(c *content, s *schema) {
	if len(c.blocks) < 2 {
		return
	}
	first := map[int]hcl.Range{}
	seen := map[int]int{}
	for _, b := range c.blocks {
		info := s.blocks[b.nested]
		seen[b.nested]++
		if seen[b.nested] == 1 {
			first[b.nested] = b.def
		}
		if info.max > 0 && seen[b.nested] == info.max+1 {
			r.errorf(b.def, "Duplicate block", "Only one %s block is possible here; there is one already at %s.",
				info.name, fileLine(first[b.nested]))
		}
	}
}

// reportUnknown reports a name that s doesn't have.
func (r *bodyReader) reportUnknown(s *schema, itemType, name string, rng hcl.Range) {
	if planned, ok := s.planned[name]; ok {
		r.errorf(rng, "Not supported yet", "%s: this version of novaplan doesn't have it. Remove it for now.", planned)
		return
	}
	if _, ok := s.nested[name]; ok && itemType == "argument" {
		r.errorf(rng, "Unsupported argument", "%s is a block here: write %s { ... } without an equals sign.",
			name, name)
		return
	}
	if _, ok := s.index[name]; ok && itemType == "block" {
		r.errorf(rng, "Unsupported block", "%s is an argument here: write %s = ... with an equals sign.", name, name)
		return
	}
	if name == "count" || name == "for_each" {
		r.errorf(rng, "Unsupported argument", "%s blocks can't be repeated.", s.title)
		return
	}
	if s.title == "instance" && hasKey(flavorTable.sch.index, name) && name != "shared" {
		r.errorf(rng, "Unsupported "+itemType, "%s belongs into a flavor block, to which the instance refers with "+
			"flavor = flavor.NAME. Of a flavor's arguments, an instance takes only %s.", name, joinAnd(sizeArguments))
		return
	}
	r.errorf(rng, "Unsupported "+itemType, "There is no %s named %q in %s.%s %s lists what it takes.",
		itemType, name, withArticle(s.title), s.suggest(name), advise.Command("schema %s", strings.Join(r.path, ".")))
}

func (r *bodyReader) errorf(rng hcl.Range, summary, format string, args ...any) {
	*r.diags = append(*r.diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: summary,
		Detail: fmt.Sprintf(format, args...), Subject: &rng})
}

// fileLine formats the start of a range as "file:line".
func fileLine(r hcl.Range) string { return fmt.Sprintf("%s:%d", r.Filename, r.Start.Line) }

func withArticle(noun string) string {
	if len(noun) > 0 && slices.Contains([]byte("aeiou"), noun[0]) {
		return "an " + noun
	}
	return "a " + noun
}
