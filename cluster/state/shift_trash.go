package state

import (
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// unparkTrash readdresses trash entries of elements that were removed from the middle of a list and are keyed by name.
// If the name is back in the list, the entry gets that element's address. It could not be undeleted otherwise, because
// a list with count has no string keys.
func (t *transition) unparkTrash(sp *spec.Spec) {
	if t.Trash.Len() == 0 {
		return
	}
	back := map[spec.Address]spec.Address{}
	for b := range (&spec.Spec{Instances: sp.Instances, Volumes: sp.Volumes}).Heads() {
		a := string(b.Address)
		counted := strings.HasSuffix(a, "]") && !strings.HasSuffix(a, `"]`) || t.listOf(b.Address) != b.Address
		if !counted || t.hasInstance(b.Address) {
			continue
		}
		if _, there := t.Volumes.Get(a); !there {
			back[t.listOf(b.Address.Block().Key(b.Name))] = b.Address
		}
	}
	for id, trash := range t.Trash.All() {
		to, ok := back[t.listOf(trash.Instance)]
		if !ok {
			continue
		}
		fresh := *trash
		fresh.Instance = to
		if trash.Was != nil {
			fresh.Was = new(*trash.Was)
			fresh.Was.Address = to
		}
		if trash.Volume != nil {
			fresh.Volume = new(*trash.Volume)
			fresh.Volume.Address = to
		}
		t.Trash = t.Trash.With(id, &fresh)
	}
}

// listOf returns an address without the count indexes of its modules, which say nothing about whose it is.
func (t *transition) listOf(a spec.Address) spec.Address {
	module := a.Module()
	if module == "" || t.Level < levelIdentity {
		return a
	}
	if !strings.HasSuffix(string(module), `"]`) {
		module = module.Block()
	}
	return a.Relative().InModule(t.listOf(module))
}
