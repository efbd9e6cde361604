package conformance

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testDrives changes the media of a running guest, and moves it to a host that has its medium under another name.
func testDrives(t *testing.T, s *suite) {
	ctx := t.Context()
	medium := func(host hypervisor.Host) string {
		v := hypervisor.VolumeSpec{Name: volumeName("medium.raw"), Format: "raw", Bytes: mib}
		return s.createVolume(t, host, s.LocalPool, v).Path
	}
	first, second, there := medium(s.a), medium(s.a), medium(s.b)
	def := s.newDefinition(t)
	def.Drives = []hypervisor.Drive{{Slot: 0, Path: first}, {Slot: 1}}
	def.Boot = []hypervisor.BootDevice{hypervisor.BootCDROM}
	wantDrives := func(host hypervisor.Host, want ...hypervisor.Drive) {
		t.Helper()
		if got := s.wantPower(t, host, def.UUID, hypervisor.PowerRunning); !slices.Equal(got.Drives, want) ||
			len(got.Disks) > 0 {
			t.Errorf("it has the drives %v and the disks %v, want only %v", got.Drives, got.Disks, want)
		}
	}
	def.Patch = []hypervisor.XMLEdit{{Remove: "/domain/uuid"}}
	wantErr(t, "patch the UUID", s.a.DefineDomain(ctx, def), hypervisor.ErrRefused)
	def.Patch = nil
	must(t, s.a.DefineDomain(ctx, def))
	wantErr(t, "eject while off", s.a.ChangeMedium(ctx, def.UUID, hypervisor.Drive{}), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	wantErr(t, "eject from no drive", s.a.ChangeMedium(ctx, def.UUID, hypervisor.Drive{Slot: 2}),
		hypervisor.ErrNotFound)
	must(t, s.a.PauseDomain(ctx, def.UUID)) // Firmware that resets a drive closes its tray, and libvirt isn't told.
	for _, drive := range []hypervisor.Drive{{Slot: 0}, {Slot: 0}, {Slot: 1, Path: first}, {Slot: 1, Path: second}} {
		must(t, s.a.ChangeMedium(ctx, def.UUID, drive))
	}
	must(t, s.a.ResumeDomain(ctx, def.UUID))
	wantDrives(s.a, hypervisor.Drive{Slot: 0}, hypervisor.Drive{Slot: 1, Path: second})

	req := s.migrateRequest(t, def)
	req.Media = []hypervisor.DiskRename{{From: first, To: there}, {From: second, To: there}}
	must(t, s.a.Migrate(ctx, def.UUID, req, nil))
	wantDrives(s.b, hypervisor.Drive{Slot: 0}, hypervisor.Drive{Slot: 1, Path: there})
}
