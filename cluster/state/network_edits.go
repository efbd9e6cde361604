package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// noteNetworkEdits sets NetworkEdited of the guests whose config drives the new spec outdates. It must precede the
// moves. The servers of API clients keep their drives, as in Nova.
func (t *transition) noteNetworkEdits(sp *spec.Spec) {
	if t.Level < LevelFailover || t.previousSpec == nil {
		return
	}
	renames, edited := NetworkNames(t.previousSpec.Spec, t.Desired.Spec), map[spec.Address]bool{}
	for i := range t.previousSpec.Spec.Networks {
		was := &t.previousSpec.Spec.Networks[i]
		now := cmp.Or(renames[was.Address], was.Address)
		for _, m := range sp.Moved {
			now = m.Now(now)
		}
		if is := t.Desired.Index.Networks[now]; is != nil && !tellsTheSame(was, is) {
			edited[was.Address] = true
		}
	}
	if len(edited) == 0 {
		return
	}
	for address, in := range t.Instances.All() {
		_, isObject := t.Objects.Get(address)
		if !isObject && in.Found == nil && slices.ContainsFunc(in.NICs, func(n NIC) bool { return edited[n.Network] }) {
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
	if op.Action != Rewire && op.Action != Create && op.Action != Rebuild {
		return
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && in.NetworkEdited != 0 && in.NetworkEdited <= op.Revision {
		next := *in
		next.NetworkEdited = 0
		t.setInstance(&next)
	}
}
