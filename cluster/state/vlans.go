package state

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// A VLAN id belongs to one stack in the whole fleet, on whichever physical network: nothing tells which bridges and
// devices lead to the same switch.

// Tag returns the VLAN that the host puts the NIC into, or 0.
func (n NIC) Tag() int { return cmp.Or(n.SegmentationID, n.VLAN) }

// VLANs yields each VLAN that the spec or a guest uses, with the network or instance that chose it. A guest on a shared
// network thus holds the VLAN for that network's stack, even while a takeover has left the record without the block.
func (st State) VLANs(yield func(int, spec.Address) bool) {
	more := true
	for id, a := range st.Whole().VLANs {
		more = more && yield(id, a)
	}
	note := func(in *Instance) {
		for _, n := range in.NICs {
			more = more && (n.VLAN == 0 || yield(n.VLAN, in.Address)) &&
				(n.SegmentationID == 0 || yield(n.SegmentationID, n.Network))
		}
	}
	for _, in := range st.Instances.All() {
		note(in)
	}
	for _, s := range st.Shelved.All() {
		note(&s.Instance)
	}
	for _, trash := range st.Trash.All() {
		if trash.Was != nil { // An undelete brings back a NIC's own tag, but takes a network's from the applied spec.
			for _, n := range trash.Was.NICs {
				more = more && (n.VLAN == 0 || yield(n.VLAN, trash.Instance))
			}
		}
	}
	for op := range st.Open() {
		if op.Build != nil {
			note(op.Build)
		}
	}
}

// vlanConflicts returns the blocks of a stack's new spec that enter a VLAN of another stack or another network.
func (st State) vlanConflicts(part *spec.Spec) (found []stack.Conflict) {
	refuse := func(a spec.Address, id int, user string) {
		found = append(found, stack.Conflict{
			Address: a, Summary: fmt.Sprintf("%s can't be in VLAN %d: %s uses it", a, id, user),
			Advice: "Choose another VLAN. Its id must be unique across all physical networks.",
		})
	}
	entered := map[int]spec.Address{}
	for id, a := range part.VLANs {
		if other := entered[id]; other == "" {
			entered[id] = a
		} else if other.Kind() == "network" {
			refuse(a, id, string(other))
		}
	}
	if len(entered) == 0 {
		return nil
	}
	had := maps.Collect(st.Part(part.TenantName()).VLANs)
	for id, user := range st.VLANs {
		if a := entered[id]; a != "" && had[id] == "" && user.Tenant() != a.Tenant() {
			refuse(a, id, "stack "+cmp.Or(user.Tenant(), st.Whole().Stack, spec.DefaultStack))
			delete(entered, id)
		}
	}
	return found
}

// movePorts keeps clients' ports on a network that is renamed.
func (t *transition) movePorts(m spec.Moved) {
	if t.Level < levelTeams || m.From.Kind() != "network" {
		return
	}
	for key, old := range t.Objects.All() {
		if was := spec.Address(old.Attributes[PortNetwork]); old.Address.Kind() == PortKind && m.Now(was) != was {
			o := *old
			o.Attributes = maps.Clone(o.Attributes)
			o.Attributes[PortNetwork] = string(m.Now(was))
			t.Objects = t.Objects.With(key, &o)
		}
	}
}
