package conformance

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testRanges compares a range of a disk with its copy, while the domain is off and while it runs.
func testRanges(t *testing.T, s *suite) {
	if !s.hasBackupJobs(t) {
		t.Skip("the host has no marks")
	}
	ctx, whole := t.Context(), hypervisor.Range{Length: layerBytes}
	root, data := s.createLayer(t, s.a, "", layerBytes), s.createFilledVolume(t, layerBytes).Path
	def := s.defineDomain(t, hypervisor.Disk{Path: root, Format: "qcow2", Role: hypervisor.DiskRoot})
	must(t, s.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: data, Format: "raw"}, To: hypervisor.Content{Path: root, Format: "qcow2"},
	}, nil))
	sum := func(file string, below ...string) []hypervisor.PieceSum {
		t.Helper()
		sums, err := s.a.SumRange(ctx, def.UUID,
			hypervisor.RangeOfFiles{Path: file, Below: below, Summed: hypervisor.Summed{Range: whole}},
			func(_, _ int64) {})
		must(t, err)
		return sums
	}
	want, empty := sum(root), s.createLayer(t, s.a, "", layerBytes)
	if len(sum(empty)) > 0 || s.Compare != nil && len(want) == 0 { // Only real files have the data of a filled volume.
		t.Errorf("an empty disk has the checksums %v, and a full one %v", sum(empty), want)
	}
	for _, power := range []string{"off", "running"} {
		if power == "running" {
			must(t, s.a.StartDomain(ctx, def.UUID))
		}
		copied := hypervisor.RangeCopy{Path: root, To: s.createLayer(t, s.a, "", layerBytes), Range: whole}
		must(t, s.a.CopyRange(ctx, def.UUID, copied, hypervisor.MarkPrefix+power, nil))
		if got := sum(empty, copied.To); !slices.Equal(got, want) {
			t.Errorf("%s: the copy has the checksums %v, and the disk %v", power, got, want)
		}
		copied.To = s.createLayer(t, s.a, "", layerBytes)
		stride, err := s.a.CopyStride(ctx, hypervisor.OfDomain(def.UUID), copied, layerBytes, nil)
		if must(t, err); stride.Range != whole || !slices.Equal(sum(copied.To), want) {
			t.Errorf("%s: the stride %+v has the checksums %v, and the disk %v", power, stride, sum(copied.To), want)
		}
		s.wantMarks(t, def.UUID)
	}
}
