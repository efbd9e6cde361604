package state

import (
	"cmp"
	"slices"
	"strings"
)

// fanout is the maximum number of keys in a node. A change copies one node per level, so larger nodes make changes more
// expensive.
const fanout = 24

// tree is an immutable B+ tree. It has no type parameter, because each package that imports State would compile it anew
// for every table.
type tree struct {
	root *node
	len  int
}

func (t tree) get(key string) (any, bool) {
	if n := t.root; n != nil {
		for !n.isLeaf() {
			n = n.children[n.childFor(key)]
		}
		if i, found := slices.BinarySearch(n.keys, key); found {
			return n.values[i], true
		}
	}
	return nil, false
}

func (t tree) with(key string, v any) tree {
	if t.root == nil {
		t.root = &node{}
	}
	root, added := t.root.with(key, v)
	if added {
		t.len++
	}
	return tree{root.asRoot(), t.len}
}

func (t tree) without(key string) tree {
	if _, found := t.get(key); !found {
		return t
	}
	return tree{t.root.without(key).asRoot(), t.len - 1}
}

// ascend yields the entries whose keys are at least start, in key order.
func (t tree) ascend(start string, yield func(string, any) bool) {
	if t.root != nil {
		t.root.ascend(start, yield)
	}
}

// edited applies a batch of changes, rebuilding the tree once if there are many.
func (t tree) edited(edits []edit) tree {
	if len(edits) == 0 || len(edits) <= t.len/4 {
		for _, e := range edits {
			if e.present {
				t = t.with(e.key, e.value)
			} else {
				t = t.without(e.key)
			}
		}
		return t
	}
	t.ascend("", func(key string, v any) bool {
		edits = append(edits, edit{key: key, value: v, present: true})
		return true
	})
	return treeOf(edits)
}

// node is a node of a tree. It is never empty, and all leaves have the same depth. Nodes share their
// slices, so nothing is ever written or appended to one of them.
type node struct {
	keys     []string // in order; an inner node has the smallest key below each child
	values   []any    // leaves only
	children []*node  // inner nodes only
}

func (n *node) isLeaf() bool { return n.children == nil }

// childFor returns the position of the child below which key is, or would be.
func (n *node) childFor(key string) int {
	i, found := slices.BinarySearch(n.keys, key)
	if found || i == 0 {
		return i
	}
	return i - 1
}

// with returns n with key set to v, and whether the key is new. The caller splits a result that is too large.
func (n *node) with(key string, v any) (*node, bool) {
	if !n.isLeaf() {
		i := n.childFor(key)
		child, added := n.children[i].with(key, v)
		return n.replace(i, i+1, child), added
	}
	i, found := slices.BinarySearch(n.keys, key)
	if found {
		return &node{keys: n.keys, values: spliced(n.values, i, i+1, v)}, false
	}
	return &node{keys: spliced(n.keys, i, i, key), values: spliced(n.values, i, i, v)}, true
}

// without returns n without a key that it has. The caller merges a result that is too small with its neighbour.
func (n *node) without(key string) *node {
	i := n.childFor(key)
	if n.isLeaf() {
		return &node{keys: spliced(n.keys, i, i+1), values: spliced(n.values, i, i+1)}
	}
	switch child := n.children[i].without(key); {
	case len(child.keys) >= fanout/4:
		return n.replace(i, i+1, child)
	case i > 0:
		return n.replace(i-1, i+1, n.children[i-1].join(child))
	default:
		return n.replace(0, 2, child.join(n.children[1]))
	}
}

// replace returns n with child in place of children[i:j], in two halves if it is too large.
func (n *node) replace(i, j int, child *node) *node {
	if len(child.keys) > fanout {
		halves := child.split(2)
		return &node{
			keys: spliced(n.keys, i, j, halves.keys...), children: spliced(n.children, i, j, halves.children...),
		}
	}
	keys := n.keys
	if j > i+1 || keys[i] != child.keys[0] {
		keys = spliced(keys, i, j, child.keys[0])
	}
	return &node{keys: keys, children: spliced(n.children, i, j, child)}
}

func (n *node) join(right *node) *node {
	both := &node{keys: slices.Concat(n.keys, right.keys)}
	if n.isLeaf() {
		both.values = slices.Concat(n.values, right.values)
	} else {
		both.children = slices.Concat(n.children, right.children)
	}
	return both
}

// split divides the content of n evenly and returns the parent of the parts. The parts are copies, because a part that
// shared the memory of n would keep the old values of all others alive.
func (n *node) split(parts int) *node {
	parent := &node{keys: make([]string, parts), children: make([]*node, parts)}
	for p := range parts {
		i, j := p*len(n.keys)/parts, (p+1)*len(n.keys)/parts
		part := &node{keys: slices.Clone(n.keys[i:j])}
		if n.isLeaf() {
			part.values = slices.Clone(n.values[i:j])
		} else {
			part.children = slices.Clone(n.children[i:j])
		}
		parent.keys[p], parent.children[p] = part.keys[0], part
	}
	return parent
}

// asRoot turns a node of any size into a valid tree. An empty tree is nil.
func (n *node) asRoot() *node {
	for len(n.keys) > fanout {
		n = n.split((len(n.keys) + fanout - 1) / fanout)
	}
	switch {
	case len(n.keys) == 0:
		return nil
	case len(n.children) == 1:
		return n.children[0]
	}
	return n
}

// ascend yields the entries below n whose keys are at least start. It returns false if yield stopped the iteration.
func (n *node) ascend(start string, yield func(string, any) bool) bool {
	if n.isLeaf() {
		for i, _ := slices.BinarySearch(n.keys, start); i < len(n.keys); i++ {
			if !yield(n.keys[i], n.values[i]) {
				return false
			}
		}
		return true
	}
	for _, child := range n.children[n.childFor(start):] {
		if !child.ascend(start, yield) {
			return false
		}
		start = ""
	}
	return true
}

// ascendUnshared yields the entries of the leaves below n that are not shared with the tree other.
func (n *node) ascendUnshared(other *node, yield func(string, any) bool) bool {
	if other.contains(n) {
		return true
	}
	if n.isLeaf() {
		return n.ascend("", yield)
	}
	for _, child := range n.children {
		if !child.ascendUnshared(other, yield) {
			return false
		}
	}
	return true
}

// contains reports whether part is a node of the tree n, by pointer identity.
func (n *node) contains(part *node) bool {
	for n != nil && n != part && !n.isLeaf() {
		n = n.children[n.childFor(part.keys[0])]
	}
	return n == part
}

// spliced returns a copy of s with v in place of s[i:j].
func spliced[T any](s []T, i, j int, v ...T) []T {
	out := make([]T, 0, len(s)-(j-i)+len(v))
	return append(append(append(out, s[:i]...), v...), s[j:]...)
}

// edit sets a key or removes it. Of several edits of one key, the one with the highest number counts.
type edit struct {
	key     string
	value   any
	number  int
	present bool
}

// treeOf builds a tree from edits in any order.
func treeOf(edits []edit) tree {
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Or(strings.Compare(a.key, b.key), a.number-b.number) })
	all := &node{keys: make([]string, 0, len(edits)), values: make([]any, 0, len(edits))}
	for i, e := range edits {
		if e.present && (i+1 == len(edits) || edits[i+1].key != e.key) {
			all.keys, all.values = append(all.keys, e.key), append(all.values, e.value)
		}
	}
	return tree{all.asRoot(), len(all.keys)}
}

// mapOfKeys builds a map from keys in any order, which it overwrites. A value depends on how often its key is there.
func mapOfKeys[V any](keys []string, value func(times int) V) Map[V] {
	slices.Sort(keys)
	all := &node{keys: keys[:0], values: make([]any, 0, len(keys))}
	for len(keys) > 0 {
		times := 1
		for times < len(keys) && keys[times] == keys[0] {
			times++
		}
		all.keys, all.values, keys = append(all.keys, keys[0]), append(all.values, value(times)), keys[times:]
	}
	return Map[V]{tree{all.asRoot(), len(all.keys)}}
}

// mapBuilder builds a map from entries that are added in key order, without a list of them all. The zero value is
// ready for use. Other orders work too, but are slow.
type mapBuilder[V any] struct {
	leaves    node // their parent
	len       int
	unordered []edit // the entries from the first that was out of order on
}

func (b *mapBuilder[V]) add(key string, v V) {
	var leaf *node
	if n := len(b.leaves.children); n > 0 {
		leaf = b.leaves.children[n-1]
	}
	if b.unordered != nil || leaf != nil && key <= leaf.keys[len(leaf.keys)-1] {
		b.unordered = append(b.unordered, edit{key: key, value: v})
		return
	}
	if leaf == nil || len(leaf.keys) == fanout {
		leaf = &node{keys: make([]string, 0, fanout), values: make([]any, 0, fanout)}
		b.leaves.keys, b.leaves.children = append(b.leaves.keys, key), append(b.leaves.children, leaf)
	}
	leaf.keys, leaf.values = append(leaf.keys, key), append(leaf.values, v)
	b.len++
}

func (b *mapBuilder[V]) build() Map[V] {
	all := &node{keys: b.leaves.keys, children: b.leaves.children}
	if n := len(all.children); n > 1 { // The last leaf may be too small.
		all = all.replace(n-2, n, all.children[n-2].join(all.children[n-1]))
	}
	m := tree{all.asRoot(), b.len}
	for _, e := range b.unordered {
		m = m.with(e.key, e.value)
	}
	return Map[V]{m}
}
