package conformance

import (
	"context"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// plugNIC plugs the NIC of a running guest in again.
func plugNIC(t *testing.T, s *suite) {
	if s.Bridge == "" {
		t.Skip("there is no bridge")
	}
	ctx := t.Context()
	info, err := s.a.HostInfo(ctx)
	must(t, err)
	nic := hypervisor.NIC{MAC: "52:54:00:0f:0e:0d", Kind: hypervisor.NetworkBridge, Source: s.Bridge}
	def := s.definition(t)
	def.Machine, def.NICs = info.Machine, []hypervisor.NIC{nic}
	must(t, s.a.DefineDomain(ctx, def))
	want(t, "plug in what is off", s.a.PlugNIC(ctx, def.UUID, nic), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	must(t, s.a.PlugNIC(ctx, def.UUID, nic))
	other := nic
	other.MAC = "52:54:00:0f:0e:0c"
	want(t, "plug in what it hasn't", s.a.PlugNIC(ctx, def.UUID, other), hypervisor.ErrNotFound)
	got := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	if len(got.Plugs) != 1 || got.Plugs[0] != (hypervisor.Plug{Kind: hypervisor.NetworkBridge, Source: s.Bridge}) {
		t.Errorf("it is plugged into %+v, want %s", got.Plugs, s.Bridge)
	}

	// Nobody in it says which addresses it has, and that takes no longer than one has time for.
	soon, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	told, err := s.a.GuestAddresses(soon, []string{def.UUID, "00000000-0000-4000-8000-000000000000"})
	must(t, err)
	if len(told) > 0 && len(told[def.UUID]) > 0 {
		t.Errorf("a guest that never booted has %v", told)
	}
}

// idlePool starts a pool that the host has and hasn't started, but none that may be a folder under a mount that is
// missing.
func idlePool(t *testing.T, s *suite) {
	if s.StopPool == nil {
		t.Skip("nobody can stop a pool")
	}
	ctx := t.Context()
	pool := s.LocalPool
	pool.Path += "-idle"
	v := s.volume(t, s.a, pool, hypervisor.VolumeSpec{Name: volumeName("data.qcow2"), Format: "qcow2", Bytes: mib})
	s.StopPool(t, pool.Path)
	_, err := s.a.GetVolume(ctx, pool, v.Name)
	must(t, err) // it has files
	must(t, s.a.DeleteVolume(ctx, pool, v.Name))
	s.StopPool(t, pool.Path)
	_, err = s.a.EnsurePool(ctx, pool)
	want(t, "start a pool whose folder is empty", err, hypervisor.ErrState)
	s.a.VouchPool(pool)
	info, err := s.a.EnsurePool(ctx, pool)
	must(t, err)
	if info.Idle != nil || info.Capacity == 0 {
		t.Errorf("once started it is %+v", info)
	}
}
