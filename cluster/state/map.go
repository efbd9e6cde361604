package state

import (
	"iter"
	"strings"
)

// Map is a persistent map with keys in byte order. The zero value is empty. A change returns a new Map that shares
// structure with the old one.
//
// Map has its own B+ tree (btree.go) rather than a library's for two reasons. The tree is pure: no node is modified
// once it is built, so every version can be read and derived from concurrently, without locks. And Changed needs access
// to the nodes, to skip the subtrees that two versions share.
type Map[V any] struct{ tree tree }

// Get returns the value of key and whether there is one.
func (m Map[V]) Get(key string) (V, bool) {
	stored, found := m.tree.get(key)
	v, _ := stored.(V)
	return v, found
}

// Len returns the number of keys.
func (m Map[V]) Len() int { return m.tree.len }

// With returns m with key set to v.
func (m Map[V]) With(key string, v V) Map[V] { return Map[V]{m.tree.with(key, v)} }

// Without returns m without key.
func (m Map[V]) Without(key string) Map[V] { return Map[V]{m.tree.without(key)} }

// All yields keys and values in key order.
func (m Map[V]) All() iter.Seq2[string, V] { return entriesFrom(m, "", "") }

// Prefix yields keys and values in key order, of the keys that begin with prefix.
func (m Map[V]) Prefix(prefix string) iter.Seq2[string, V] { return entriesFrom(m, prefix, prefix) }

// entriesFrom yields keys and values in key order, from the first key that isn't smaller than start, for as long as
// they begin with prefix.
func entriesFrom[V any](m Map[V], start, prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		m.tree.ascend(start, func(key string, stored any) bool {
			v, _ := stored.(V)
			return (prefix == "" || strings.HasPrefix(key, prefix)) && yield(key, v)
		})
	}
}

// firstEntry returns the smallest key and its value; the map must not be empty.
func firstEntry[V any](m Map[V]) (string, V) {
	key := m.tree.root.keys[0]
	v, _ := m.Get(key)
	return key, v
}

func hasKeyWithPrefix[V any](m Map[V], prefix string) bool {
	for range m.Prefix(prefix) {
		return true
	}
	return false
}

// Changed yields, in key order, the entries of now that are missing or different in before. If one map was derived from
// the other, the cost depends on the number of changes, not on the size of the maps.
func Changed[V comparable](before, now Map[V]) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		if now.tree.root == nil {
			return
		}
		now.tree.root.ascendUnshared(before.tree.root, func(key string, stored any) bool {
			old, ok := before.tree.get(key)
			v, _ := stored.(V)
			return ok && old == stored || yield(key, v)
		})
	}
}

// Edit applies a batch of changes, rebuilding the tree once if there are many. put and remove are valid only during the
// call.
func (m Map[V]) Edit(change func(put func(key string, v V), remove func(key string))) Map[V] {
	var edits []edit
	change(
		func(key string, v V) { edits = append(edits, edit{key, v, len(edits) + 1, true}) },
		func(key string) { edits = append(edits, edit{key: key, number: len(edits) + 1}) },
	)
	return Map[V]{m.tree.edited(edits)}
}
