package conformance

import (
	"reflect"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testStoredFiles compresses a copy of a disk, has the host hash the result, and makes a disk of it again.
func testStoredFiles(t *testing.T, s *suite) {
	const size, id = 4 * mib, "7f1d0c0e-5b1a-4c57-9d55-3f0a6f1b2c3d"
	ctx, original := t.Context(), s.createFilledVolume(t, size)
	empty := func() (hypervisor.Volume, hypervisor.Content) {
		v := s.createVolume(t, s.a, s.LocalPool,
			hypervisor.VolumeSpec{Name: volumeName("layer.qcow2"), Format: "qcow2", Bytes: size})
		return v, hypervisor.Content{Path: v.Path, Format: "qcow2"}
	}
	last, to := empty()
	must(t, s.a.CopyVolume(ctx, id, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: original.Path, Format: "raw"}, To: to,
	}, nil))
	for _, compress := range []bool{true, false} {
		c := hypervisor.VolumeCopy{From: contentOf(last), Bytes: size, Compress: compress}
		last, c.To = empty()
		must(t, s.a.CopyVolume(ctx, id, c, nil))
	}
	if s.Compare != nil {
		s.Compare(t, to.Path, last.Path)
	}
	got, err := s.a.ChecksumFile(ctx, id, s.LocalPool, last.Name, 0, func(_, _ int64) {})
	must(t, err)
	sum := hypervisor.NewSummer()
	must(t, s.a.DownloadVolume(ctx, s.LocalPool, last.Name, sum, nil))
	if want := sum.Finish(); !reflect.DeepEqual(got, want) {
		t.Errorf("the host's checksum is %s of %d bytes, want %s of %d", got.Sum, got.Bytes, want.Sum, want.Bytes)
	}
	_, err = s.a.ChecksumFile(ctx, id, s.LocalPool, volumeName("missing"), 0, func(_, _ int64) {})
	wantErr(t, "checksum of a missing file", err, hypervisor.ErrNotFound)
}
