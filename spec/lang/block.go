package lang

import (
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// evalState is the evaluation state of a node in the reference graph.
type evalState int

const (
	waiting evalState = iota
	running
	finished
)

// repeatMode says how a block is repeated.
type repeatMode int

const (
	once repeatMode = iota
	byCount
	byKey
)

// block is one top-level block with an address.
type block struct {
	kind     kind
	label    string
	address  spec.Address
	def      hcl.Range // type and labels
	labelRng hcl.Range
	content  *content
	original *block // the earlier block whose content it shares, if any

	state  evalState
	failed bool
	// expanded is set once repeat, keys and count are known. All instance blocks are expanded before any is decoded,
	// because they refer to each other.
	expanded bool
	repeat   repeatMode
	keys     []string    // byKey, sorted
	values   []cty.Value // byKey, parallel to keys
	count    int         // byCount
	elements any         // the decoded elements, a []T
	cached   *cty.Value
	// addresses holds the addresses of the elements, for a block of the catalog only.
	addresses []spec.Address
}

// size returns how many elements the block has.
func (b *block) size() int {
	switch b.repeat {
	case byCount:
		return b.count
	case byKey:
		return len(b.keys)
	}
	return 1
}

func (b *block) elementAddress(i int) spec.Address {
	if b.isShared() {
		return b.addresses[i]
	}
	switch b.repeat {
	case byCount:
		return b.address.Index(i)
	case byKey:
		return b.address.Key(b.keys[i])
	}
	return b.address
}

// elementName returns the default name of element i: the label followed by the index or key. A host or quota made with
// for_each is named by its key alone. In a module, the name begins with the module's.
func (b *block) elementName(i int) string {
	switch {
	case b.address.Module() != "":
		return b.elementAddress(i).DefaultName()
	case b.repeat == byCount:
		return b.label + "-" + strconv.Itoa(i)
	case b.repeat == byKey && (b.kind.name() == "host" || b.kind.name() == "quota"):
		return b.keys[i]
	case b.repeat == byKey:
		return b.label + "-" + b.keys[i]
	}
	return b.label
}

func (b *block) source() spec.Source { return sourceOf(b.def) }

func sourceOf(r hcl.Range) spec.Source {
	return spec.Source{File: r.Filename, Line: r.Start.Line}
}

// title returns the block's name for messages, as its own folder writes it.
func (b *block) title() string { return string(b.address.Relative()) }

// value returns what a reference to the whole block evaluates to.
func (b *block) value(ev *evaluator) cty.Value {
	if b.cached == nil {
		v := b.makeValue(ev)
		b.cached = &v
	}
	return *b.cached
}

func (b *block) makeValue(ev *evaluator) cty.Value {
	if b.state != finished || b.elements == nil {
		return cty.DynamicVal
	}
	typ := b.kind.objectType()
	if typ == cty.NilType {
		return cty.DynamicVal
	}
	one := func(i int) cty.Value {
		if b.failed {
			return cty.UnknownVal(typ)
		}
		return b.kind.object(ev, b, i)
	}
	switch b.repeat {
	case byCount:
		if b.count == 0 {
			return cty.ListValEmpty(typ)
		}
		vals := make([]cty.Value, b.count)
		for i := range vals {
			vals[i] = one(i)
		}
		return cty.ListVal(vals)
	case byKey:
		if len(b.keys) == 0 {
			return cty.MapValEmpty(typ)
		}
		vals := make(map[string]cty.Value, len(b.keys))
		for i, k := range b.keys {
			vals[k] = one(i)
		}
		return cty.MapVal(vals)
	}
	return one(0)
}
