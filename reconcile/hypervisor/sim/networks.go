package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// addedNetworks are the networks that World.AddNetworks gave to all hosts. They aren't journalled.
type addedNetworks struct {
	present map[hypervisor.Network]bool
	keys    []any // the keys of the latest calls
}

func (w *addedNetworks) has(nic hypervisor.NIC) bool {
	return w.present[hypervisor.Network{Kind: nic.Kind, Name: nic.Source, Active: true}]
}

// maxNetworkKeys is how many keys are remembered, enough for the applied spec and a few proposed ones.
const maxNetworkKeys = 4

// AddNetworks adds networks and bridges to every host. The key identifies the spec that they come from; networks isn't
// called again for a recently used key.
func (w *World) AddNetworks(key any, networks func() []hypervisor.Network) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Contains(w.networks.keys, key) {
		return
	}
	if w.networks.present == nil {
		w.networks.present = map[hypervisor.Network]bool{}
	}
	for _, n := range networks() {
		w.networks.present[n] = true
	}
	w.networks.keys = append(w.networks.keys[max(0, len(w.networks.keys)+1-maxNetworkKeys):], key)
}

// usedNetworks lists, in any order, the networks that the definitions of the host's domains name.
func (h *host) usedNetworks() []hypervisor.Network {
	var used []hypervisor.Network
	for _, d := range h.domains {
		for _, nic := range d.Def.NICs {
			if n := (hypervisor.Network{Kind: nic.Kind, Name: nic.Source, Active: true}); !slices.Contains(used, n) {
				used = append(used, n)
			}
		}
	}
	return used
}

// loosenTaps disconnects the active guests of a host from a network.
func (t *txn) loosenTaps(h *host, network string) {
	for n, id := range slices.Sorted(maps.Keys(h.domains)) {
		d := h.domains[id]
		for i, nic := range d.currentDef().NICs {
			isLoose := slices.ContainsFunc(d.Loose, func(tap hypervisor.Tap) bool { return tap.MAC == nic.MAC })
			if d.Power.Active() && nic.Source == network && !isLoose {
				tap := hypervisor.Tap{MAC: nic.MAC, Device: fmt.Sprintf("vnet%d%02d", n+1, i), Bridge: network}
				d.Loose = append(slices.Clip(d.Loose), tap)
				t.logDomain(h, id)
			}
		}
	}
}

// FindLooseTaps implements hypervisor.TapChecker. A simulated domain shows only the taps that are loose.
func (c *conn) FindLooseTaps(_ context.Context, taps []hypervisor.Tap) ([]hypervisor.Tap, error) {
	return taps, nil
}
