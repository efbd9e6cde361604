package lang

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// The blocks that other stacks share are held as blocks that are already evaluated, next to the folder's own.
//
// For a tenant, a whole kind such as flavor includes them. For the host stack it doesn't, because its folder must
// evaluate alike whether or not the catalog was fetched. It borrows a block only where a reference would fail.

// catalogState caches Options.Catalog for one evaluation.
type catalogState struct {
	fetch   func() (*spec.Spec, error)
	spec    *spec.Spec // nil if none is known
	fetched bool
	failed  bool
	adopted bool // kindBlocks.shared is filled
	silent  bool // an error was reported that explains all undeclared references
	// missed is set if a reference found no block of a kind that can be shared, and missedOfHostStack if the host stack
	// shares a block of that name.
	missed, missedOfHostStack bool
	// widened holds the references to a whole kind, in the host stack's folder, whose index named no block of its own.
	widened map[hcl.Range]bool
}

// sharedKinds lists the kinds of blocks that a catalog has.
var sharedKinds = []string{
	"zone", "host", "pool", "flavor", "image", "network", "server_group", "keypair", "security_group",
	"bucket", "backup_key",
}

// sharedField reads the attribute that says whether other stacks may refer to a block.
func sharedField[T any](at func(*T) *spec.Sharing) field[T] {
	return newField("shared", "bool", func(a *arg, dst *T) {
		switch shared, ok := a.boolean(); {
		case ok && shared && (a.ev.call != nil || a.ev.replay != nil && a.ev.replay.current.Module() != ""):
			a.invalid("A block in a module can't be shared with other stacks. Move it to the spec's own folder.")
		case ok && shared:
			*at(dst) = spec.Shared
		case ok:
			*at(dst) = spec.Private
		}
	}).withDefaultDoc("true in the host stack, else false").withDoc("whether other stacks may refer to it")
}

// Catalog returns the result of Options.Catalog, or nil if the folder didn't need it. It has the blocks that Spec
// refers to but doesn't contain.
func (f *Folder) Catalog() *spec.Spec { return f.ev.catalog.spec }

// fetchCatalog returns the catalog, or nil. It asks for it once.
func (ev *evaluator) fetchCatalog() *spec.Spec {
	c := &ev.catalog
	if c.fetched || c.fetch == nil {
		return c.spec
	}
	c.fetched = true
	catalog, err := c.fetch()
	c.failed = err != nil
	if c.failed {
		ev.add(&hcl.Diagnostic{
			Severity: hcl.DiagError, Summary: "The fleet's shared blocks can't be read",
			Detail: fmt.Sprintf("The folder needs to know what the fleet's stacks share: %s.", err),
		})
		return nil
	}
	c.spec = catalog
	return catalog
}

// adoptCatalog fetches the catalog and makes the blocks of other stacks available, once.
func (ev *evaluator) adoptCatalog() {
	c := ev.fetchCatalog()
	if c == nil || ev.catalog.adopted {
		return
	}
	ev.catalog.adopted = true
	adoptBlocks(ev, "zone", c.Zones)
	adoptBlocks(ev, "host", c.Hosts)
	adoptBlocks(ev, "pool", c.Pools)
	adoptBlocks(ev, "bucket", c.Buckets)
	adoptBlocks(ev, "backup_key", c.BackupKeys)
	adoptBlocks(ev, "flavor", c.Flavors)
	adoptBlocks(ev, "image", c.Images)
	adoptBlocks(ev, "network", c.Networks)
	adoptBlocks(ev, "server_group", c.Groups)
	adoptBlocks(ev, "keypair", c.Keypairs)
	adoptBlocks(ev, "security_group", c.SecurityGroups)
}

// sharedElement is an element of a catalog's block.
type sharedElement[T any] struct {
	address spec.Address
	key     string
	repeat  repeatMode
	value   T
}

// adoptBlocks groups a catalog's elements of one kind into blocks.
func adoptBlocks[T any, B spec.Block[T]](ev *evaluator, kind string, all []T) {
	groups := map[string][]sharedElement[T]{}
	for i := range all {
		e := sharedElement[T]{address: B(&all[i]).Head().Address, value: all[i]}
		if e.address.Tenant() == ev.tenant || e.address.Kind() != kind {
			continue
		}
		e.key, e.repeat = elementKey(e.address)
		label := e.address.Label()
		if g := groups[label]; g == nil || g[0].address.Block() == e.address.Block() && g[0].repeat == e.repeat {
			groups[label] = append(g, e)
		}
	}
	k := ev.kinds[kind]
	k.shared = make(map[string]*block, len(groups))
	for label, elements := range groups {
		k.shared[label] = newSharedBlock(k.kind, elements)
	}
}

// elementKey returns the index or key of an address as text, and how its block is repeated.
func elementKey(a spec.Address) (string, repeatMode) {
	key := strings.TrimSuffix(strings.TrimPrefix(string(a), string(a.Block())+"["), "]")
	if a == a.Block() {
		return "", once
	}
	if text, err := strconv.Unquote(key); err == nil {
		return text, byKey
	}
	return key, byCount
}

// newSharedBlock returns the evaluated block with the given elements. A block with count of which some elements are
// private becomes a map, which numbers can index too.
func newSharedBlock[T any](k kind, elements []sharedElement[T]) *block {
	first := elements[0]
	b := &block{
		kind: k, label: first.address.Label(), address: first.address.Block(), state: finished, expanded: true,
		repeat: first.repeat, count: len(elements),
	}
	for i, e := range elements {
		if b.repeat == byCount && e.key != strconv.Itoa(i) {
			b.repeat = byKey
		}
	}
	if b.repeat == byKey {
		slices.SortFunc(elements, func(x, y sharedElement[T]) int { return cmp.Compare(x.key, y.key) })
	}
	values := make([]T, len(elements))
	for i, e := range elements {
		values[i], b.addresses = e.value, append(b.addresses, e.address)
		if b.repeat == byKey {
			b.keys = append(b.keys, e.key)
		}
	}
	b.elements = values
	return b
}

// isShared reports whether the block comes from the catalog.
func (b *block) isShared() bool { return b.addresses != nil }

// findSharedElement is findElement for a repeated block of the catalog, whose other elements may be private.
func (b *block) findSharedElement(key cty.Value) (i int, reason string) {
	text := keyText(key)
	if i = slices.Index(b.addresses, b.address+spec.Address("["+text+"]")); i >= 0 {
		return i, ""
	}
	hint := ""
	if key.Type() == cty.String && !key.IsNull() && key.IsKnown() {
		hint = didYouMean(key.AsString(), b.keys)
	}
	return 0, fmt.Sprintf("The fleet shares %s, but no element [%s] of it.%s", b.title(), text, hint)
}

// find returns the folder's own block with a label, else the catalog's, else nil.
func (k *kindBlocks) find(label string) *block {
	if b := k.byLabel[label]; b != nil {
		return b
	}
	return k.shared[label]
}

// visible returns the folder's own blocks, and then the catalog's blocks that they don't shadow.
func (k *kindBlocks) visible() []*block {
	list := slices.Clip(k.list)
	for _, label := range sortedKeys(k.shared) {
		if k.byLabel[label] == nil {
			list = append(list, k.shared[label])
		}
	}
	return list
}

// consultCatalog makes the catalog available if it may have blocks of a kind, and reports whether that is so.
func (ev *evaluator) consultCatalog(k *kindBlocks) bool {
	name := k.kind.name()
	if ev != ev.root || !slices.Contains(sharedKinds, name) || ev.hasHosts() && slices.Contains(hostStackKinds, name) {
		return false
	}
	if !ev.partial { // Otherwise the missing block is probably in the file that didn't parse.
		ev.adoptCatalog()
	}
	return true
}

// findShared returns the catalog's block for a label that the folder doesn't declare, or nil.
func (ev *evaluator) findShared(k *kindBlocks, label string) *block {
	if !ev.consultCatalog(k) {
		return nil
	}
	b := k.shared[label]
	if c := &ev.catalog; b == nil {
		c.missed = true
		if c.spec != nil && !c.missedOfHostStack {
			want := spec.NewAddress(k.kind.name(), label)
			for head := range c.spec.Heads() {
				c.missedOfHostStack = c.missedOfHostStack || head.Address.Block() == want
			}
		}
	}
	return b
}

// borrow returns a child of ctx with the blocks of tenants that refs, in the host stack's folder, stand for. It returns
// ctx itself if there are none.
func (ev *evaluator) borrow(ctx *hcl.EvalContext, refs []hcl.Traversal) *hcl.EvalContext {
	roots := map[string]map[string]cty.Value{}
	for _, t := range refs {
		k := ev.kinds[t.RootName()]
		if k == nil || len(k.shared) == 0 {
			continue
		}
		label, named := stepName(t, 1)
		widened := ev.catalog.widened[t.SourceRange()]
		for _, b := range k.shared {
			if k.byLabel[b.label] != nil || !widened && (!named || b.label != label) {
				continue
			}
			if roots[t.RootName()] == nil {
				roots[t.RootName()] = map[string]cty.Value{}
				if own := lookupVariable(ctx, t.RootName()); own.Type().IsObjectType() {
					maps.Copy(roots[t.RootName()], own.AsValueMap())
				}
			}
			roots[t.RootName()][b.label] = b.value(ev)
		}
	}
	if len(roots) == 0 {
		return ctx
	}
	child := ctx.NewChild()
	child.Variables = map[string]cty.Value{}
	for root, attrs := range roots {
		child.Variables[root] = cty.ObjectVal(attrs)
	}
	return child
}

// widen looks for errors like that of flavor[each.key] with a key that the folder doesn't declare. It reports whether
// the catalog has blocks with which to try again.
func (ev *evaluator) widen(diags hcl.Diagnostics) (again bool) {
	for _, d := range diags {
		k, at := ev.indexedKind(d)
		if k == nil || !ev.consultCatalog(k) {
			continue
		}
		ev.catalog.missed = ev.catalog.missed || ev.catalog.spec == nil
		if ev.tenant == "" && len(k.shared) > 0 && !ev.catalog.widened[at] {
			ev.catalog.widened[at], again = true, true
		}
	}
	return again
}

// indexedKind returns the kind that the failed expression of a diagnostic indexes as a whole, and where it names it.
func (ev *evaluator) indexedKind(d *hcl.Diagnostic) (*kindBlocks, hcl.Range) {
	if index, ok := d.Expression.(*hclsyntax.IndexExpr); ok {
		if root, ok := index.Collection.(*hclsyntax.ScopeTraversalExpr); ok && len(root.Traversal) == 1 {
			return ev.kinds[root.Traversal.RootName()], root.Traversal.SourceRange()
		}
	}
	return nil, hcl.Range{}
}

// withCatalog returns s with the blocks of other stacks that instances can refer to. It returns s itself if the folder
// didn't need the catalog.
func (ev *evaluator) withCatalog(s *spec.Spec) *spec.Spec {
	c := ev.catalog.spec
	if !ev.catalog.adopted {
		return s
	}
	all := *s
	if ev.tenant != "" {
		all.Pools = c.Pools
	}
	all.Zones = addOthers(ev, s.Zones, c.Zones)
	all.Hosts = addOthers(ev, s.Hosts, c.Hosts)
	all.Flavors = addOthers(ev, s.Flavors, c.Flavors)
	all.Images = addOthers(ev, s.Images, c.Images)
	all.Networks = addOthers(ev, s.Networks, c.Networks)
	all.SecurityGroups = addOthers(ev, s.SecurityGroups, c.SecurityGroups)
	return &all
}

// addOthers returns the shared blocks that belong to other stacks, followed by own.
func addOthers[T any, B spec.Block[T]](ev *evaluator, own, shared []T) []T {
	return append(keepBlocks[T, B](shared, func(a spec.Address) bool { return a.Tenant() != ev.tenant }), own...)
}

// keepBlocks returns a new list of the blocks whose addresses pass a test.
func keepBlocks[T any, B spec.Block[T]](blocks []T, keep func(spec.Address) bool) []T {
	return slices.DeleteFunc(slices.Clone(blocks), func(b T) bool { return !keep(B(&b).Head().Address) })
}
