package port

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// handover is an IP or MAC address that one instance has and may give up, and that the block of another names.
type handover struct {
	passage
	source, target spec.Address // the networks of the two NICs

	gives, takes *draft.Job // the jobs that do the halves; nil if the plan has none
	obstacle     string     // why the jobs can't be put in order, and what helps
}

// passage identifies a handover. what is the address in canonical form.
type passage struct {
	from, to spec.Address
	what     string
}

// request is a nic block that names an address.
type request struct {
	in  *spec.Instance
	nic *spec.NIC
}

// namedBy returns the IP and MAC addresses that a block names, in canonical form.
func namedBy(n *spec.NIC) []string {
	all := n.FixedIPs() // It is a copy.
	for i := range all {
		all[i] = canonical(all[i])
	}
	if n.MAC != "" {
		all = append(all, strings.ToLower(n.MAC))
	}
	return all
}

// carries reports whether one of the NICs has what as its MAC, or as an IP address on the network.
func carries(nics []state.NIC, network spec.Address, what string) bool {
	return slices.ContainsFunc(nics, func(n state.NIC) bool {
		return strings.EqualFold(n.MAC, what) || n.Network == network && n.HasIP(what)
	})
}

// findHandovers returns the handovers to the instances of s, in the order of the instances that give.
func findHandovers(given *input.Given, s *spec.Spec) (all []*handover) {
	requests := listRequests(given, s)
	if len(requests) == 0 {
		return nil
	}
	w := newWires(given.Spec.Hosts, given.Observed)
	for _, have := range given.State.Instances.All() {
		for _, nic := range have.NICs {
			for _, what := range slices.AppendSeq([]string{strings.ToLower(nic.MAC)}, nic.IPs) {
				what = canonical(what)
				rivals := slices.DeleteFunc(slices.Clone(requests[what]), func(r request) bool {
					return r.in.Address.Tenant() != have.Address.Tenant() ||
						!strings.EqualFold(nic.MAC, what) && !shareWire(given, w, nic, r.nic)
				})
				// If the holder names the address too, or a third does, there is a conflict instead.
				if len(rivals) != 1 || rivals[0].in.Address == have.Address || !lacks(given, rivals[0], what) ||
					!mayGiveUp(given, have) {
					continue
				}
				all = append(all, &handover{
					passage: passage{have.Address, rivals[0].in.Address, what},
					source:  nic.Network, target: rivals[0].nic.Network,
				})
			}
		}
	}
	return all
}

// listRequests returns the nic blocks of the plan's stacks by the addresses that they name.
func listRequests(given *input.Given, s *spec.Spec) map[string][]request {
	requests := map[string][]request{}
	for i := range s.Instances {
		in := &s.Instances[i]
		for k := range in.NICs {
			for _, what := range namedBy(&in.NICs[k]) {
				if given.Owns(in.Address) {
					requests[what] = append(requests[what], request{in, &in.NICs[k]})
				}
			}
		}
	}
	return requests
}

// shareWire reports whether a recorded NIC and a block can't have the same IP address.
func shareWire(given *input.Given, w *wires, has state.NIC, wants *spec.NIC) bool {
	a, b := given.Index.Networks[has.Network], given.Index.Networks[wants.Network]
	return has.Network == wants.Network || a != nil && b != nil && has.VLAN == wants.VLAN && w.connect(a, b)
}

// lacks reports whether a plan has yet to give an instance an address that its block names.
func lacks(given *input.Given, r request, what string) bool {
	have, exists := given.State.Instances.Get(string(r.in.Address))
	return !exists || !r.in.Ignores("nic") && !carries(have.NICs, r.nic.Network, what)
}

// mayGiveUp reports whether the spec wants an instance terminated, or its NICs changed. A guest that is only forgotten
// goes on using its addresses.
func mayGiveUp(given *input.Given, have *state.Instance) bool {
	if in := given.Index.Instances[have.Address]; in != nil {
		return !IsWired(given, in, have)
	}
	removed := given.RemovedBlock(have.Address)
	return removed == nil || removed.Destroy
}

// isHandedOn reports whether an instance may count on an address of another. [Handovers] checks that afterwards.
func (al *Allocator) isHandedOn(from, to spec.Address, what string) bool {
	if al.passages == nil {
		al.passages = map[passage]bool{}
		for _, h := range findHandovers(al.given, al.given.Spec) {
			al.passages[h.passage] = true
		}
	}
	_, withheld := al.given.Withheld[to]
	return al.passages[passage{from, to, what}] && !withheld
}
