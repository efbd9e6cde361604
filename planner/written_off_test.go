package planner

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestWrittenOff: a host is no longer contacted once it is fenced, declared gone, or released. An unread host is not
// written off, whether claimed or not.
func TestWrittenOff(t *testing.T) {
	st := state.State{Desired: state.NewDesired(&spec.Spec{Hosts: []spec.Host{
		{Address: "host.active", Name: "active", Mode: spec.ModeActive},
		{Address: "host.fenced", Name: "fenced", Mode: spec.ModeFenced},
		{Address: "host.gone", Name: "gone"}}})}
	for _, h := range []*state.Host{
		{Address: "host.active"}, {Address: "host.fenced", Claimed: true}, {Address: "host.claimed", Claimed: true},
		{Address: "host.gone", Claimed: true, Gone: true}, {Address: "host.goner", Claimed: true, Gone: true},
		{Address: "host.released"}, {Address: "host.unread", Unread: true, Outdated: true},
	} {
		st.Hosts = st.Hosts.With(string(h.Address), h)
	}
	for address, want := range map[spec.Address]bool{
		"host.active": false, "host.fenced": true, "host.claimed": false, "host.released": true, "host.unread": false,
		"host.unknown": true, "host.gone": true, "host.goner": true,
	} {
		if got := WrittenOff(st, address); got != want {
			t.Errorf("%s: %t, want %t", address, got, want)
		}
	}
}
