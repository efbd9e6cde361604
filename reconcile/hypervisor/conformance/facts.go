package conformance

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func testFacts(t *testing.T, s *suite) {
	ctx := t.Context()
	info, err := s.a.HostInfo(ctx)
	must(t, err)
	other, err := s.b.HostInfo(ctx)
	must(t, err)
	if info.CPUs < 1 || info.MemoryMiB < 1 || info.Arch == "" || info.HypervisorType == "" ||
		info.HypervisorVersion < 1 || info.LibvirtVersion < 1 || info.Machine == "" {
		t.Errorf("host info is incomplete: %+v", info)
	}
	if !slices.Contains(info.VirtTypes, s.VirtType) {
		t.Errorf("virtualisation types %q don't include %s", info.VirtTypes, s.VirtType)
	}
	if info.UUID == "" || info.UUID == other.UUID {
		t.Errorf("host UUIDs %q and %q: want two different ones", info.UUID, other.UUID)
	}
	cpu, err := s.a.BaselineCPU(ctx, []string{info.CPU, other.CPU})
	must(t, err)
	if cpu == "" && info.CPU != "" {
		t.Error("the baseline of two CPUs is empty")
	}
	if lacks, err := s.a.CompareCPU(ctx, cpu); err != nil || lacks != "" {
		t.Errorf("a host lacks %q of a baseline with itself: %v", lacks, err)
	}
	const avxSince = 7_002_000
	if lacks, err := s.a.CompareCPU(ctx, hypervisor.EmulatedCPU(avxSince)); err != nil ||
		(lacks == "") != (info.HypervisorVersion >= avxSince) {
		t.Errorf("QEMU %d lacks %q of an emulated CPU with AVX: %v", info.HypervisorVersion, lacks, err)
	}
	guest := s.newDefinition(t)
	guest.CPU, guest.Machine = cpu, info.Machine
	must(t, s.a.DefineDomain(ctx, guest))
	must(t, s.a.StartDomain(ctx, guest.UUID)) // a guest can have that CPU
	networks, err := s.a.Networks(ctx)
	must(t, err)
	wanted := hypervisor.Network{Kind: hypervisor.NetworkBridge, Name: s.Bridge, Active: true}
	if s.Bridge != "" && !slices.Contains(networks, wanted) {
		t.Errorf("networks %+v don't include bridge %s", networks, s.Bridge)
	}
	testPeers(t, s)
	testCredentials(t, s)
}

func testLoad(t *testing.T, s *suite) {
	info, err := s.a.HostInfo(t.Context())
	must(t, err)
	def, _, _ := s.startLocalGuest(t, mib)
	var load hypervisor.Load
	eventually(t, "a busy CPU", func() bool {
		load = s.a.HostLoad(t.Context())
		return load.HasCPU && load.CPU > 0
	})
	if load.CPU > 1 || load.MemoryMiB < 1 || load.MemoryMiB >= info.MemoryMiB {
		t.Errorf("load %+v of a host with %d MiB", load, info.MemoryMiB)
	}
	var use hypervisor.Use
	isListed := func() (ok bool) {
		all, err := s.a.GuestUse(t.Context())
		must(t, err)
		use, ok = all[def.UUID]
		return ok
	}
	eventually(t, "a guest that uses memory and processor time, and reads its boot sector", func() bool {
		return isListed() && use.CPUTime > 0 && use.IsResident && use.MemoryMiB < info.MemoryMiB && use.Disks.In > 0
	})
	first := use
	if use.Disks.Devices != len(def.Disks) || use.NICs.Devices != len(def.NICs) {
		t.Errorf("%+v for %d disks and %d NICs", use, len(def.Disks), len(def.NICs))
	}
	checkStats(t, s.a, def)
	if must(t, s.a.DestroyDomain(t.Context(), def.UUID)); isListed() {
		t.Errorf("a guest that is off uses %+v", use)
	}
	if must(t, s.a.StartDomain(t.Context(), def.UUID)); !isListed() || use.Run == first.Run {
		t.Errorf("%+v before a restart, and %+v after it", first, use)
	}
}

func checkStats(t *testing.T, h hypervisor.Host, def hypervisor.Definition) {
	reader, ok := hypervisor.As[hypervisor.StatsReader](h)
	if !ok {
		t.Fatal("the host has no statistics")
	}
	stats, err := reader.GuestStats(t.Context(), def.UUID)
	must(t, err)
	if read, _ := stats["block.0.rd.bytes"].(int64); read == 0 || stats["vcpu.0.time"] == nil ||
		stats["vcpu.current"] != int64(def.VCPUs) || stats["block.count"] != int64(len(def.Disks)) ||
		stats["balloon.maximum"] != def.MemoryMiB<<10 {
		t.Errorf("statistics %v", stats)
	}
}

func testBootMark(t *testing.T, s *suite) {
	must(t, s.a.MarkBoot(t.Context()))
	must(t, s.a.MarkBoot(t.Context()))
	for host, want := range map[hypervisor.Host]bool{s.a: true, s.b: false} {
		if marked, err := host.IsBootMarked(t.Context()); err != nil || marked != want {
			t.Errorf("marked: %t, %v; want %t", marked, err, want)
		}
	}
}

func testPeers(t *testing.T, s *suite) {
	ctx := t.Context()
	peer := s.Hosts[1].PeerURI
	if peer == "" {
		peer = s.Hosts[1].URI
	}
	before, err := s.a.ListDomains(ctx)
	must(t, err)
	must(t, s.a.CheckPeer(ctx, peer))
	must(t, s.a.CheckPeer(ctx, peer)) // the first check must leave nothing in the way
	if err := s.a.CheckPeer(ctx, s.Unreachable.URI); err == nil {
		t.Error("a peer where nothing answers passes the check")
	}
	route, err := s.a.FindRoute(ctx, hypervisor.RouteRequest{Dest: s.Hosts[1]})
	if err != nil || route.Via == "" || route.NoPostCopy {
		t.Errorf("route %+v: %v", route, err)
	}
	if _, err := s.a.FindRoute(ctx, hypervisor.RouteRequest{Dest: s.Unreachable}); err == nil {
		t.Error("there is a route to a peer where nothing answers")
	}
	after, err := s.a.ListDomains(ctx)
	must(t, err)
	if len(after) != len(before) {
		t.Errorf("the check left %d domains, there were %d", len(after), len(before))
	}
}

func testUnreachable(t *testing.T, s *suite) {
	host := s.open(t, s.Unreachable)
	ctx := t.Context()
	id := uuid.NewString()
	_, err := host.HostInfo(ctx)
	wantErr(t, "host info", err, hypervisor.ErrUnreachable)
	_, err = host.ListDomains(ctx)
	wantErr(t, "list", err, hypervisor.ErrUnreachable)
	wantErr(t, "start", host.StartDomain(ctx, id), hypervisor.ErrUnreachable)
	wantErr(t, "define", host.DefineDomain(ctx, s.newDefinition(t)), hypervisor.ErrUnreachable)
	wantErr(t, "claim", host.SetClaim(ctx, hypervisor.Claim{Cluster: id}), hypervisor.ErrUnreachable)
	_, err = host.EnsurePool(ctx, s.LocalPool)
	wantErr(t, "pool", err, hypervisor.ErrUnreachable)
	err = host.StartDomain(ctx, id)
	if errors.Is(err, hypervisor.ErrUnknown) {
		t.Errorf("a call that was never sent has an unknown outcome: %v", err)
	}
}

func testEvents(t *testing.T, s *suite) {
	ctx := t.Context()
	changes, err := s.a.Events(ctx)
	must(t, err)
	def := s.startGuest(t)
	eventually(t, "event of the start", func() bool {
		select {
		case event := <-changes:
			return event.Kind == hypervisor.EventDomain && event.UUID == def.UUID
		default:
			return false
		}
	})
}
