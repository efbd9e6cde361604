package conformance

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

// pinnedTo returns the pinning of a guest from newDefinition to one CPU.
func pinnedTo(cell, cpu int) hypervisor.Pinning {
	vcpus := hardware.CPUSet{0}
	return hypervisor.Pinning{Assignment: &hardware.Assignment{
		Needs: hardware.Needs{Cells: []hardware.GuestCell{{VCPUs: vcpus, Dedicated: vcpus, MemoryMiB: 64}}},
		Cells: []hardware.AssignedCell{{HostCell: cell, Pins: []int{cpu}}}, Emulator: hardware.CPUSet{cpu},
	}}
}

// firstCell returns the ID and the CPUs of a host's first cell.
func firstCell(t *testing.T, host hypervisor.Host) (int, hardware.CPUSet) {
	t.Helper()
	info, err := host.HostInfo(t.Context())
	must(t, err)
	if info.Topology == nil {
		t.Fatal("the host reports no topology")
	}
	return info.Topology.Cells[0].ID, slices.Concat(info.Topology.Cells[0].Cores...)
}

func (s *suite) wantCPU(t *testing.T, host hypervisor.Host, id string, power hypervisor.Power, cpu int) {
	t.Helper()
	want := &hypervisor.Binding{CPUs: hardware.CPUSet{cpu}, Pinned: hardware.CPUSet{cpu}}
	if diff := cmp.Diff(want, s.wantPower(t, host, id, power).Binding); diff != "" {
		t.Errorf("binding while %s (-want +got):\n%s", power, diff)
	}
}

func testMigratePinned(t *testing.T, s *suite) {
	ctx, def := t.Context(), s.newDefinition(t)
	cell, cpus := firstCell(t, s.a)
	def.Pinning = pinnedTo(cell, cpus[0])
	must(t, s.a.DefineDomain(ctx, def))
	must(t, s.a.StartDomain(ctx, def.UUID))

	req := s.migrateRequest(t, def)
	req.Pinning = new(pinnedTo(cell, absent))
	wantErr(t, "migrate to an absent CPU", s.a.Migrate(ctx, def.UUID, req, nil), hypervisor.ErrRefused)
	s.wantCPU(t, s.a, def.UUID, hypervisor.PowerRunning, cpus[0])

	cell, cpus = firstCell(t, s.b)
	req.Pinning = new(pinnedTo(cell, slices.Max(cpus)))
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	s.wantCPU(t, s.b, def.UUID, hypervisor.PowerRunning, slices.Max(cpus))
	must(t, s.b.DestroyDomain(ctx, def.UUID))
	s.wantCPU(t, s.b, def.UUID, hypervisor.PowerOff, slices.Max(cpus))
}

// No host has this CPU, cell, page size or device.
const (
	absent        = 1000
	absentPageKiB = 8192
	absentDevice  = "0ace:fe:1f.7"
)

func testAbsentHardware(t *testing.T, s *suite) {
	ctx, def := t.Context(), s.newDefinition(t)
	cell, cpus := firstCell(t, s.a)
	paged := pinnedTo(cell, cpus[0])
	paged.Assignment.Cells[0].HugePageKiB = absentPageKiB
	for name, pinning := range map[string]hypervisor.Pinning{
		"CPU": pinnedTo(cell, absent), "shared CPU": {Shared: hardware.CPUSet{absent}},
		"cell": pinnedTo(absent, cpus[0]), "page size": paged,
		"device": {Assignment: &hardware.Assignment{Devices: []hardware.Device{{Address: absentDevice}}}},
	} {
		def.Pinning = pinning
		must(t, s.a.DefineDomain(ctx, def))
		wantErr(t, "start with an absent "+name, s.a.StartDomain(ctx, def.UUID), hypervisor.ErrRefused)
		b := s.wantPower(t, s.a, def.UUID, hypervisor.PowerOff).Binding
		if b == nil || !slices.Equal(b.Devices, pinning.Devices()) || (name == "page size") !=
			cmp.Equal(b.Pages, []hypervisor.BoundPages{{Cells: []int{cell}, SizeKiB: absentPageKiB, MemoryMiB: 64}}) {
			t.Errorf("binding with an absent %s: %+v", name, b)
		}
	}
	def.Pinning, def.VCPUs = pinnedTo(cell, cpus[0]), 2
	wantErr(t, "define with the cells of another size", s.a.DefineDomain(ctx, def), hypervisor.ErrRefused)

	surveyor, _ := hypervisor.As[hypervisor.HardwareSurveyor](s.a)
	if fault, err := surveyor.CheckHugePages(ctx, absentPageKiB); fault == "" {
		t.Errorf("an absent page size has no fault: %v", err)
	}
}

func testConfine(t *testing.T, s *suite) {
	ctx, def := t.Context(), s.newDefinition(t)
	_, cpus := firstCell(t, s.a)
	last := hardware.CPUSet{slices.Max(cpus)}
	def.Pinning.Shared, def.Most.VCPUs = cpus[:1], 2
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "confine what is off", s.a.ConfineDomain(ctx, def.UUID, last), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	s.wantCPU(t, s.a, def.UUID, hypervisor.PowerRunning, cpus[0])
	must(t, s.a.ConfineDomain(ctx, def.UUID, last))
	if b := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning).Binding; !slices.Equal(b.CPUs, last) {
		t.Errorf("it runs on %s, want %s", b.CPUs, last)
	}
	req := s.migrateRequest(t, def)
	req.Pinning = &hypervisor.Pinning{}
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	if b := s.wantPower(t, s.b, def.UUID, hypervisor.PowerRunning).Binding; b != nil {
		t.Errorf("at a destination without a shared set, it is bound to %+v", b)
	}
}
