package sim

import (
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// wiring is what all hosts were given to plug NICs into while the world is open.
type wiring struct {
	there map[hypervisor.Network]bool
	of    []any // what it was last made from
}

func (w *wiring) has(nic hypervisor.NIC) bool {
	return w.there[hypervisor.Network{Kind: nic.Kind, Name: nic.Source, Active: true}]
}

// mostWired is how many specs are remembered: the one in force, and proposals beside it.
const mostWired = 4

// Wire gives every host more networks and bridges. They are made from a spec, of: as long as that is the same one,
// networks isn't called again.
func (w *World) Wire(of any, networks func() []hypervisor.Network) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.wiring.of, of) {
		return
	}
	if w.wiring.there == nil {
		w.wiring.there = map[hypervisor.Network]bool{}
	}
	for _, n := range networks() {
		w.wiring.there[n] = true
	}
	w.wiring.of = append(w.wiring.of[max(0, len(w.wiring.of)+1-mostWired):], of)
}
