package input

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// Base returns the spec that the proposal replaces. Without a proposal it returns the applied spec.
func (g *Given) Base() *state.Desired {
	if g.Desired.Base != nil {
		return g.Desired.Base
	}
	return g.Desired
}

// BaseAddress returns the address that a keypair or image of the proposal has in the base spec.
func (g *Given) BaseAddress(a spec.Address) spec.Address {
	if g.cache.baseAddresses == nil {
		g.cache.baseAddresses = map[spec.Address]spec.Address{}
		names, base := refs.IndexMoves(g.Spec.Moved), g.Base().Spec
		for i := range base.Keypairs {
			g.cache.baseAddresses[names.Follow(base.Keypairs[i].Address)] = base.Keypairs[i].Address
		}
		for i := range base.Images {
			g.cache.baseAddresses[names.Follow(base.Images[i].Address)] = base.Images[i].Address
		}
	}
	if was := g.cache.baseAddresses[a]; was != "" {
		return was
	}
	return a
}

// BaseNetwork returns a network as the base spec defines it, even if its position in a list has changed since. It
// returns nil for a new network.
func (g *Given) BaseNetwork(a spec.Address) *spec.Network {
	base := g.Base()
	if g.cache.baseNetworks == nil {
		g.cache.baseNetworks = map[spec.Address]spec.Address{}
		for old, now := range state.NetworkNames(base.Spec, g.Spec) {
			if g.cache.baseNetworks[old] == "" {
				g.cache.baseNetworks[old] = "-" // Another network has this address now.
			}
			g.cache.baseNetworks[now] = old
		}
	}
	if old := g.cache.baseNetworks[a]; old != "" {
		a = old
	}
	return base.Index.Networks[a]
}

// RemovedBlock returns the removed block that names an address, its block or a module around it, or nil.
func (g *Given) RemovedBlock(a spec.Address) *spec.Removed {
	for i := range g.Spec.Removed {
		r := &g.Spec.Removed[i]
		if r.Parked == a || r.Parked == "" && r.From.Covers(a) {
			return r
		}
	}
	return nil
}
