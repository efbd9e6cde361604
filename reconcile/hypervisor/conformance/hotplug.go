package conformance

import (
	"fmt"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testAttachDisk attaches a disk to a running guest, grows it and requests its removal. The removal itself isn't
// checked, because only a booted guest can release a disk.
func testAttachDisk(t *testing.T, s *suite) {
	ctx := t.Context()
	root := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: mib})
	data := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("data.qcow2"), Format: "qcow2", Bytes: mib})
	disk := hypervisor.Disk{Path: data.Path, Format: "qcow2", Role: hypervisor.DiskVolume, Slot: 4, Serial: "data"}
	info, err := s.a.HostInfo(ctx)
	must(t, err)
	def := s.newDefinition(t, hypervisor.Disk{Path: root.Path, Format: "qcow2", Role: hypervisor.DiskRoot})
	def.Machine = info.Machine
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "limit what is off",
		s.a.LimitDisk(ctx, def.UUID, root.Path, hypervisor.IOLimits{}), hypervisor.ErrState)
	wantErr(t, "attach to what is off", s.a.AttachDisk(ctx, def.UUID, disk), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "detach what it hasn't", s.a.DetachDisk(ctx, def.UUID, data.Path), hypervisor.ErrNotFound)
	must(t, s.a.AttachDisk(ctx, def.UUID, disk))
	wantErr(t, "attach it again", s.a.AttachDisk(ctx, def.UUID, disk), hypervisor.ErrExists)
	if got := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning).Disks; !slices.Equal(got,
		[]string{root.Path, data.Path}) {
		t.Errorf("after a disk was attached it has %v", got)
	}
	for _, limits := range []hypervisor.IOLimits{{TotalIOPS: 100}, {ReadIOPS: 50, TotalBytes: mib}, {}} {
		must(t, s.a.LimitDisk(ctx, def.UUID, data.Path, limits))
	}
	must(t, s.a.ResizeDisk(ctx, def.UUID, data.Path, 4*mib))
	grown, err := s.a.GetVolume(ctx, s.LocalPool, data.Name)
	must(t, err)
	if grown.Bytes != 4*mib {
		t.Errorf("a disk that grew in use has %d bytes", grown.Bytes)
	}
	must(t, s.a.DetachDisk(ctx, def.UUID, data.Path))
}

// testGrow adds vCPUs and memory to a running domain within its hot-plug limits.
func testGrow(t *testing.T, s *suite) {
	ctx := t.Context()
	root := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: mib})
	info, err := s.a.HostInfo(ctx)
	must(t, err)
	def := s.newDefinition(t, hypervisor.Disk{Path: root.Path, Format: "qcow2", Role: hypervisor.DiskRoot})
	def.Machine, def.MemoryMiB, def.Most = info.Machine, 128, hypervisor.HotplugLimits{VCPUs: 4, MemoryMiB: 512}
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "grow what is off", s.a.GrowDomain(ctx, def.UUID, 2, 256), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	has := func(vcpus int, memory int64) {
		t.Helper()
		if d := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning); d.VCPUs != vcpus || d.MemoryMiB != memory ||
			d.Most != def.Most {
			t.Errorf("it has %d vCPUs and %d MiB, at most %+v; want %d and %d, at most %+v",
				d.VCPUs, d.MemoryMiB, d.Most, vcpus, memory, def.Most)
		}
	}
	has(1, 128)
	must(t, s.a.GrowDomain(ctx, def.UUID, 2, 256))
	has(2, 256)
	must(t, s.a.GrowDomain(ctx, def.UUID, 2, 256)) // as after a lost answer
	wantErr(t, "grow too far", s.a.GrowDomain(ctx, def.UUID, 5, 256), hypervisor.ErrRefused)
	wantErr(t, "grow too far", s.a.GrowDomain(ctx, def.UUID, 2, 1024), hypervisor.ErrRefused)
	has(2, 256)
}

// testAttachManyDisks checks that a guest has room for four volumes, or twelve if it was started with one.
func testAttachManyDisks(t *testing.T, s *suite) {
	info, err := s.a.HostInfo(t.Context())
	must(t, err)
	disk := func(slot int) hypervisor.Disk {
		serial := fmt.Sprintf("v%d", slot)
		v := s.createVolume(t, s.a, s.LocalPool,
			hypervisor.VolumeSpec{Name: volumeName(serial + ".qcow2"), Format: "qcow2", Bytes: mib})
		return hypervisor.Disk{Path: v.Path, Format: "qcow2", Role: hypervisor.DiskVolume, Slot: slot, Serial: serial}
	}
	fill := func(def hypervisor.Definition, first, spare int) {
		def.Machine = info.Machine
		must(t, s.a.DefineDomain(t.Context(), def))
		must(t, s.a.StartDomain(t.Context(), def.UUID))
		for i := range spare {
			must(t, s.a.AttachDisk(t.Context(), def.UUID, disk(first+i)))
		}
		wantErr(t, "attach one too many", s.a.AttachDisk(t.Context(), def.UUID, disk(first+spare)), hypervisor.ErrRefused)
	}
	fill(s.newDefinition(t, disk(4)), 5, 12)
	fill(s.newDefinition(t), 18, 4)
}
