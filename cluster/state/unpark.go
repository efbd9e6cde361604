package state

import (
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// unpark gives what left the middle of a list, and lies in the trash under its name, the address that this name has
// in the list again. A list with count has no such keys, so it could never be undeleted otherwise.
func (t *transition) unpark(sp *spec.Spec) {
	if t.Trash.Len() == 0 {
		return
	}
	back := map[spec.Address]spec.Address{}
	for b := range (&spec.Spec{Instances: sp.Instances, Volumes: sp.Volumes}).Heads() {
		a := string(b.Address)
		if !strings.HasSuffix(a, "]") || strings.HasSuffix(a, `"]`) || t.known(b.Address) {
			continue
		}
		if _, there := t.Volumes.Get(a); !there {
			back[b.Address.Block().Key(b.Name)] = b.Address
		}
	}
	for id, trash := range t.Trash.All() {
		to, ok := back[trash.Instance]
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
