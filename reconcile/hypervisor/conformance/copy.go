package conformance

import (
	"bytes"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func testCopy(t *testing.T, s *suite) {
	t.Run("Running", func(t *testing.T) { s.checkCopy(t, hypervisor.PowerRunning) })
	t.Run("Off", func(t *testing.T) { s.checkCopy(t, hypervisor.PowerOff) })
}

// checkCopy checks that a copy has no backing file, includes the data of the disk's backing file, and leaves the guest
// unchanged.
func (s *suite) checkCopy(t *testing.T, power hypervisor.Power) {
	ctx := t.Context()
	const size = 4 * mib
	base := s.createFilledVolume(t, size)
	overlay := s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("root.qcow2"), Format: "qcow2", Bytes: 16 * mib, BackingPath: base.Path, BackingFormat: "raw",
	})
	def := s.defineDomain(t, hypervisor.Disk{Path: overlay.Path, Format: "qcow2", Role: hypervisor.DiskRoot})
	if power == hypervisor.PowerRunning {
		must(t, s.a.StartDomain(ctx, def.UUID))
	}
	must(t, s.a.EndCopy(ctx, def.UUID)) // no copy is running
	into := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("copy.qcow2"), Format: "qcow2", Bytes: 16 * mib})
	quiesced, err := s.a.CopyDisk(ctx, def.UUID, overlay.Path, into.Path, 0, nil)
	must(t, err)
	if quiesced {
		t.Error("a guest without an agent held its file systems still")
	}
	s.wantPower(t, s.a, def.UUID, power)
	got, err := s.a.GetVolume(ctx, s.LocalPool, into.Name)
	must(t, err)
	if got.BackingPath != "" || got.Bytes != 16*mib || got.Allocated < size {
		t.Errorf("the copy is %+v", got)
	}
	if s.Compare != nil {
		s.Compare(t, overlay.Path, into.Path)
	}
	_, err = s.a.CopyDisk(ctx, def.UUID, overlay.Path+"x", into.Path, 0, nil)
	wantErr(t, "copy a disk that it doesn't have", err, hypervisor.ErrNotFound)
	must(t, s.a.EndCopy(ctx, def.UUID))
	s.wantPower(t, s.a, def.UUID, power)
	if power == hypervisor.PowerOff {
		must(t, s.a.StartDomain(ctx, def.UUID)) // nothing holds its disk any more
	}
}

// createFilledVolume creates a raw volume with pseudo-random content.
func (s *suite) createFilledVolume(t *testing.T, size int) hypervisor.Volume {
	t.Helper()
	v := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("base.raw"), Format: "raw", Bytes: int64(size)})
	must(t, s.a.UploadVolume(t.Context(), s.LocalPool, v.Name, bytes.NewReader(randomBytes(size)), int64(size), nil))
	return v
}
