package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// noteNetworkEdits sets NetworkEdited of the guests whose config drives the new spec outdates. It compares NIC by NIC
// with the record before, because guests and networks may have new addresses. The servers of API clients keep their
// drives, as in Nova.
func (t *transition) noteNetworkEdits(before State) {
	if t.Level < levelFailover || before.Desired == nil {
		return
	}
	old, now := before.Desired.Index.Networks, t.Desired.Index.Networks
	if !slices.ContainsFunc(before.Desired.Spec.Networks, func(n spec.Network) bool {
		return now[n.Address] == nil || !tellsTheSame(&n, now[n.Address])
	}) {
		return
	}
	told := map[[2]string]*spec.Network{} // by UUID and MAC
	for _, in := range before.Instances.All() {
		for _, n := range in.NICs {
			told[[2]string{in.UUID, n.MAC}] = old[n.Network]
		}
	}
	for address, in := range t.Instances.All() {
		isEdited := func(n NIC) bool {
			was, is := told[[2]string{in.UUID, n.MAC}], now[n.Network]
			return was != nil && is != nil && !tellsTheSame(was, is)
		}
		if _, isObject := t.Objects.Get(address); !isObject && in.Found == nil && slices.ContainsFunc(in.NICs, isEdited) {
			next := *in
			next.NetworkEdited = max(1, t.Revision)
			t.setInstance(&next)
		}
	}
}

// tellsTheSame reports whether two networks put the same onto a config drive.
func tellsTheSame(a, b *spec.Network) bool {
	same := func(x, y string) bool { return spec.CanonicalIP(x) == spec.CanonicalIP(y) }
	sameRoute := func(x, y spec.StaticRoute) bool {
		return same(x.To, y.To) && same(x.Via, y.Via) && x.Metric == y.Metric
	}
	return a.MTU == b.MTU && same(a.CIDR, b.CIDR) && same(a.Gateway, b.Gateway) && same(a.IPv6CIDR, b.IPv6CIDR) &&
		same(a.IPv6Gateway, b.IPv6Gateway) && slices.EqualFunc(a.DNS, b.DNS, same) &&
		slices.EqualFunc(a.Routes, b.Routes, sameRoute)
}

// noteFreshDrive clears NetworkEdited after an operation that has written the config drive, unless the edit came later.
func (t *transition) noteFreshDrive(op *Operation) {
	if op.Action != Rewire && op.Action != Create && op.Action != RebuildOrRestore {
		return
	}
	in, ok := t.Instances.Get(string(op.Instance))
	// A revision beyond the record's is that of a lost one.
	if ok && in.NetworkEdited != 0 && (in.NetworkEdited <= op.Revision || in.NetworkEdited > t.Revision) {
		next := *in
		next.NetworkEdited = 0
		t.setInstance(&next)
	}
}
