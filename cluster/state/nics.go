package state

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// IPs yields all addresses that are assigned to the NIC.
func (n NIC) IPs(yield func(string) bool) {
	if n.IP != "" && !yield(n.IP) || n.IPv6 != "" && !yield(n.IPv6) || n.Extra == "" {
		return
	}
	strings.FieldsSeq(n.Extra)(yield)
}

// HasIP reports whether ip, in any spelling, is assigned to the NIC.
func (n NIC) HasIP(ip string) bool {
	for own := range n.IPs {
		if spec.CanonicalIP(own) == spec.CanonicalIP(ip) {
			return true
		}
	}
	return false
}

// IsSameCard reports whether a guest that has the NIC can keep that device to have o. Otherwise it is exchanged, which
// also tells the guest that it is on another network now.
func (n NIC) IsSameCard(o NIC) bool {
	return strings.EqualFold(n.MAC, o.MAC) && n.Network == o.Network && n.Tag() == o.Tag()
}

// CardsOnlyIn returns the NICs of a that are not the same card as one of b.
func CardsOnlyIn(a, b []NIC) []NIC {
	return slices.DeleteFunc(slices.Clone(a), func(n NIC) bool { return slices.ContainsFunc(b, n.IsSameCard) })
}

// NICBlocks returns a block for each NIC of the instance, which names its MAC. It keeps the fixed addresses of those
// of blocks that still hold.
func (in *Instance) NICBlocks(blocks []spec.NIC) []spec.NIC {
	var all []spec.NIC
	for _, n := range in.NICs {
		b := spec.NIC{Name: n.Name, Network: n.Network, MAC: n.MAC, Model: n.Model, VLAN: n.VLAN, Slot: n.Slot}
		b.Disconnected = n.Disconnected
		b.ExtraIPs = slices.Collect(strings.FieldsSeq(n.Extra))
		b.AllowedAddresses = slices.Collect(strings.FieldsSeq(n.Allowed))
		b.Allow = slices.Collect(strings.FieldsSeq(n.Allow))
		if n.Open {
			b.PortSecurity = spec.PortSecurityOff
		}
		if slices.ContainsFunc(blocks, func(o spec.NIC) bool { return o.Network == n.Network && o.FixedIP == n.IP }) {
			b.FixedIP = n.IP
		}
		all = append(all, b)
	}
	return all
}

// Rewired returns a copy of the instance with the NICs and the traffic filter of other.
func (in *Instance) Rewired(other *Instance) *Instance {
	next := *in
	next.NICs, next.Security = slices.Clone(other.NICs), other.Security
	return &next
}

func (t *transition) prepareRewire(op *Operation) *Refusal {
	if op.Build == nil || op.Build.Address != op.Instance {
		return refuse(Invalid, "operation %s: a rewire needs the record of %s", op.ID, op.Instance)
	}
	return t.requireLevel(levelAdoption)
}

// noteStaleDrive sets Instance.StaleDrive after a rewire that has ended without its undo, and clears it after a success.
// It also sets it after a PutBack that has made a file anew, and may not have filled it, and likewise after a Rescue.
func (t *transition) noteStaleDrive(op *Operation, end Phase) {
	isBlank := op.Action == PutBack && end != Done && !op.hasStep("files") &&
		slices.ContainsFunc(op.Steps, func(step string) bool { return strings.HasPrefix(step, "blanking ") }) ||
		op.Action == Rescue && end != Done && op.hasStep(StepRewriting) && !op.hasStep(StepRewritten)
	if !isBlank && (op.Action != Rewire || len(op.Steps) == 0 || t.Level < levelTeams) {
		return
	}
	in, ok := t.Instances.Get(string(op.Instance))
	if ok && (isBlank || end == Done || t.HostMode(in.Host) == spec.ModeFenced) {
		next := *in
		next.StaleDrive = end != Done
		t.setInstance(&next)
	}
}

// takenAddress is an IP address that an operation would assign although another instance holds it.
type takenAddress struct {
	ip             string
	network, owner spec.Address
}

// findTakenAddress returns an address that a create or rewire assigns, and that another instance holds. It ignores the
// instances that skip selects.
func (t *transition) findTakenAddress(op *Operation, skip func(spec.Address) bool) (takenAddress, bool) {
	var had []NIC
	if in, ok := t.Instances.Get(string(op.Instance)); ok && op.Action == Rewire {
		had = in.NICs
	}
	for _, nic := range op.Build.NICs {
		for ip := range nic.IPs {
			if slices.ContainsFunc(had, func(n NIC) bool { return n.Network == nic.Network && n.HasIP(ip) }) {
				continue
			}
			ignores := func(owner spec.Address) bool {
				return skip(owner) || t.awaitsRelease(op, takenAddress{ip, nic.Network, owner})
			}
			if owner := t.addressOwner(nic.Network, ip, op.Instance, ignores); owner != "" {
				return takenAddress{ip, nic.Network, owner}, true
			}
		}
	}
	return takenAddress{}, false
}

// awaitsRelease reports whether op comes after an unfinished rewire that takes an address from its owner. That is never
// so when op starts, so the address is checked again then.
func (t *transition) awaitsRelease(op *Operation, a takenAddress) bool {
	hasIt := func(n NIC) bool { return n.Network == a.network && n.HasIP(a.ip) }
	return t.Level >= levelDrift && slices.ContainsFunc(op.After, func(id string) bool {
		before, ok := t.Operations.Get(id)
		return ok && before.Action == Rewire && before.Instance == a.owner && !before.Phase.Final() &&
			!slices.ContainsFunc(before.Build.NICs, hasIt)
	})
}
