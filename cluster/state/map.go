package state

import (
	"iter"
	"slices"
	"strings"
)

// Map is a persistent map with keys in byte order. The zero value is empty. A change returns a new Map that shares
// structure with the old one.
//
// Map has its own B+ tree (btree.go) rather than a library's for two reasons. The tree is pure: no node is modified
// once it is built, so every version can be read and derived from concurrently, without locks. And Changed needs access
// to the nodes, to skip the subtrees that two versions share. Only the first use of a deferredMap may have to wait.
type Map[V any] struct {
	root *node[V]
	len  int
}

// deferredMap returns a map that stands for *m, which ensure sets when it is first called.
func deferredMap[V any](ensure func(), m *Map[V]) Map[V] {
	return Map[V]{root: &node[V]{later: func() Map[V] {
		ensure()
		return *m
	}}}
}

// built returns m with its nodes. Whatever reads them or the length begins with it.
func (m Map[V]) built() Map[V] {
	if m.root != nil && m.root.later != nil {
		return m.root.later()
	}
	return m
}

// Get returns the value of key and whether there is one.
func (m Map[V]) Get(key string) (V, bool) {
	if n := m.built().root; n != nil {
		for !n.isLeaf() {
			n = n.children[n.childFor(key)]
		}
		if i, found := slices.BinarySearch(n.keys, key); found {
			return n.values[i], true
		}
	}
	var zero V
	return zero, false
}

// Len returns the number of keys.
func (m Map[V]) Len() int { return m.built().len }

// With returns m with key set to v.
func (m Map[V]) With(key string, v V) Map[V] {
	if m = m.built(); m.root == nil {
		m.root = &node[V]{}
	}
	root, added := m.root.with(key, v)
	if added {
		m.len++
	}
	return Map[V]{root.asRoot(), m.len}
}

// Without returns m without key.
func (m Map[V]) Without(key string) Map[V] {
	if _, ok := m.Get(key); !ok {
		return m
	}
	m = m.built()
	return Map[V]{m.root.without(key).asRoot(), m.len - 1}
}

// first returns the smallest key and its value; the map must not be empty.
func (m Map[V]) first() (string, V) {
	key := m.built().root.keys[0]
	v, _ := m.Get(key)
	return key, v
}

// from yields keys and values in key order, beginning with the first key that isn't smaller than start.
func (m Map[V]) from(start string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if root := m.built().root; root != nil {
			root.ascend(start, yield)
		}
	}
}

// All yields keys and values in key order.
func (m Map[V]) All() iter.Seq2[string, V] { return m.from("") }

func (m Map[V]) hasPrefix(prefix string) bool {
	for range m.Prefix(prefix) {
		return true
	}
	return false
}

// Prefix yields keys and values in key order, of the keys that begin with prefix.
func (m Map[V]) Prefix(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for key, v := range m.from(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key, v) {
				return
			}
		}
	}
}

// Changed yields, in key order, the entries of now that are missing or different in before. If one map was derived from
// the other, the cost depends on the number of changes, not on the size of the maps.
func Changed[V comparable](before, now Map[V]) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		before, now := before.built(), now.built()
		if now.root == nil {
			return
		}
		now.root.ascendUnshared(before.root, func(key string, v V) bool {
			old, ok := before.Get(key)
			return ok && old == v || yield(key, v)
		})
	}
}

// Edit applies a batch of changes, rebuilding the tree once if there are many. put and remove are valid only during the
// call.
func (m Map[V]) Edit(change func(put func(key string, v V), remove func(key string))) Map[V] {
	var edits []edit[V]
	change(
		func(key string, v V) { edits = append(edits, edit[V]{key, v, len(edits) + 1, true}) },
		func(key string) { edits = append(edits, edit[V]{key: key, number: len(edits) + 1}) },
	)
	if len(edits) == 0 {
		return m
	}
	if len(edits) <= m.Len()/4 { // too few to be worth a new tree
		for _, e := range edits {
			if e.present {
				m = m.With(e.key, e.value)
			} else {
				m = m.Without(e.key)
			}
		}
		return m
	}
	for key, v := range m.All() {
		edits = append(edits, edit[V]{key: key, value: v, present: true})
	}
	return mapOf(edits)
}
