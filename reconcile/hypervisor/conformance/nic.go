package conformance

import (
	"context"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testPlugNIC reconnects the NIC of a running guest.
func testPlugNIC(t *testing.T, s *suite) {
	if s.Bridge == "" {
		t.Skip("there is no bridge")
	}
	ctx := t.Context()
	info, err := s.a.HostInfo(ctx)
	must(t, err)
	nic := hypervisor.NIC{MAC: "52:54:00:0f:0e:0d", Kind: hypervisor.NetworkBridge, Source: s.Bridge}
	def := s.newDefinition(t)
	def.Machine, def.NICs = info.Machine, []hypervisor.NIC{nic}
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "plug in what is off", s.a.PlugNIC(ctx, def.UUID, nic), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	must(t, s.a.PlugNIC(ctx, def.UUID, nic))
	other := nic
	other.MAC = "52:54:00:0f:0e:0c"
	wantErr(t, "plug in what it hasn't", s.a.PlugNIC(ctx, def.UUID, other), hypervisor.ErrNotFound)
	got := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	if len(got.Plugs) != 1 || got.Plugs[0] != (hypervisor.NICSource{Kind: hypervisor.NetworkBridge, Source: s.Bridge}) {
		t.Errorf("it is plugged into %+v, want %s", got.Plugs, s.Bridge)
	}

	// The guest has no agent, so GuestAddresses must return within the deadline and without addresses.
	soon, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	reported, err := s.a.GuestAddresses(soon, []string{def.UUID, "00000000-0000-4000-8000-000000000000"})
	must(t, err)
	if len(reported) > 0 && len(reported[def.UUID]) > 0 {
		t.Errorf("a guest that never booted has %v", reported)
	}
}

// testAttachNIC hot-plugs a filtered NIC. A guest without an operating system may never release it.
func testAttachNIC(t *testing.T, s *suite) {
	if s.Bridge == "" {
		t.Skip("there is no bridge")
	}
	const mac = "52:54:00:0f:0e:0b"
	ctx, def := t.Context(), s.newDefinition(t)
	with := def
	with.NICs = []hypervisor.NIC{
		{MAC: mac, Kind: hypervisor.NetworkBridge, Source: s.Bridge, Filter: &hypervisor.Filter{}},
	}
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "attach to what is off", s.a.AttachNIC(ctx, with, mac), hypervisor.ErrState)
	wantErr(t, "detach from what is off", s.a.DetachNIC(ctx, def.UUID, mac), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "detach what it hasn't", s.a.DetachNIC(ctx, def.UUID, mac), hypervisor.ErrNotFound)
	must(t, s.a.AttachNIC(ctx, with, mac))
	wantErr(t, "attach again", s.a.AttachNIC(ctx, with, mac), hypervisor.ErrExists)
	must(t, s.a.DefineDomain(ctx, def)) // The filter is in use, although no definition names it.
	if got := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning); len(got.MACs) != 1 || got.MACs[0] != mac {
		t.Errorf("it has %v, want %s", got.MACs, mac)
	}
}
