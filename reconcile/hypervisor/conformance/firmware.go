package conformance

import (
	"bytes"
	"path"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testFirmware checks that the UEFI variable store is an ordinary readable file at Domain.NVRAM, whether the guest is
// on or off. The file must follow a live migration and be deleted with the definition.
func testFirmware(t *testing.T, s *suite) {
	ctx := t.Context()
	def := s.newDefinition(t)
	def.Properties = map[string]string{"hw_firmware_type": "uefi"}
	must(t, s.a.DefineDomain(ctx, def))
	file := s.wantPower(t, s.a, def.UUID, hypervisor.PowerOff).NVRAM
	if !path.IsAbs(file) {
		t.Fatalf("its domain says that it is at %q", file)
	}
	pool, name := hypervisor.Pool{Path: path.Dir(file)}, path.Base(file)
	for _, host := range []hypervisor.Host{s.a, s.b} {
		_, err := host.EnsurePool(ctx, pool)
		must(t, err)
		s.deleteOnCleanup(t, host, pool, name)
	}
	kept := func(label string, host hypervisor.Host) {
		t.Helper()
		var content bytes.Buffer
		must(t, host.DownloadVolume(ctx, pool, name, &content, nil))
		if content.Len() == 0 {
			t.Errorf("%s: the file is empty", label)
		}
		if read, err := host.ReadVariables(ctx, file); err != nil || len(read) != content.Len() {
			t.Errorf("%s: read %d of %d bytes: %v", label, len(read), content.Len(), err)
		}
	}
	must(t, s.a.StartDomain(ctx, def.UUID))
	if now := s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning).NVRAM; now != file {
		t.Errorf("it is at %s, and was to be at %s", now, file)
	}
	kept("started", s.a)
	must(t, s.a.Migrate(ctx, def.UUID, s.migrateRequest(t, def), nil))
	if now := s.wantPower(t, s.b, def.UUID, hypervisor.PowerRunning).NVRAM; now != file {
		t.Errorf("at the destination it is at %s, and not at %s", now, file)
	}
	kept("moved", s.b)
	must(t, s.a.FenceVariables(ctx, file))
	kept("left at the source", s.a)
	must(t, s.a.DeleteVolume(ctx, pool, name))
	wantErr(t, "delete it again", s.a.DeleteVolume(ctx, pool, name), hypervisor.ErrNotFound)
	_, err := s.a.GetVolume(ctx, pool, name)
	wantErr(t, "read it when it is deleted", err, hypervisor.ErrNotFound)
	must(t, s.b.DestroyDomain(ctx, def.UUID))
	kept("off", s.b)
	must(t, s.b.UndefineDomain(ctx, def.UUID))
	_, err = s.b.GetVolume(ctx, pool, name)
	wantErr(t, "read it when the domain is gone", err, hypervisor.ErrNotFound)
	if read, err := s.b.ReadVariables(ctx, file); err != nil || len(read) > 0 {
		t.Errorf("read %d bytes when the domain is gone: %v", len(read), err)
	}
}
