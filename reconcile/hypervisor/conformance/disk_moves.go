package conformance

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testDiskMoves gives a running guest's overlay a flat file in another pool, after a first mirror was ended.
func testDiskMoves(t *testing.T, s *suite) {
	ctx := t.Context()
	base := s.createFilledVolume(t, mib)
	old := s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: 4 * mib, BackingPath: base.Path, BackingFormat: "raw",
	})
	next := s.createVolume(t, s.a, s.SharedPool,
		hypervisor.VolumeSpec{Name: volumeName("next.qcow2"), Format: "qcow2", Bytes: 4 * mib})
	def := s.defineDomain(t, hypervisor.Disk{Path: old.Path, Format: "qcow2", Role: hypervisor.DiskRoot})
	m := hypervisor.Mirror{From: old.Path, To: next.Path, Format: "qcow2"}
	wantErr(t, "mirror while it is off", s.a.MirrorDisk(ctx, def.UUID, m, nil), hypervisor.ErrState)
	must(t, s.a.StartDomain(ctx, def.UUID))
	must(t, s.a.MirrorDisk(ctx, def.UUID, m, nil))
	must(t, s.a.EndCopy(ctx, def.UUID))
	wantErr(t, "pivot to a mirror that has ended", s.a.PivotDisk(ctx, def.UUID, m), hypervisor.ErrNotFound)
	for range 2 {
		must(t, s.a.MirrorDisk(ctx, def.UUID, m, nil))
	}
	for range 2 {
		must(t, s.a.PivotDisk(ctx, def.UUID, m))
		must(t, s.a.RepointDisks(ctx, def.UUID, []hypervisor.DiskRename{{From: old.Path, To: next.Path}}))
	}
	running := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	must(t, s.a.DestroyDomain(ctx, def.UUID))
	must(t, s.a.SetAutostart(ctx, def.UUID, true))
	off := s.wantPower(t, s.a, def.UUID, hypervisor.PowerOff)
	if want := []string{next.Path}; !slices.Equal(running.Disks, want) || !slices.Equal(off.Disks, want) ||
		!off.Autostart {
		t.Errorf("it ran with %v, and is defined as %+v", running.Disks, off)
	}
	if s.Compare != nil {
		s.Compare(t, old.Path, next.Path)
	}
}
