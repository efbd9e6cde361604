package conformance

import (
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
	sum := func(file, below string) string {
		t.Helper()
		sum, err := s.a.SumRange(ctx, def.UUID, hypervisor.RangeOfFiles{Path: file, Below: below, Range: whole},
			func(_, _ int64) {})
		must(t, err)
		return sum
	}
	want, empty := sum(root, ""), s.createLayer(t, s.a, "", layerBytes)
	if s.Compare != nil && sum(empty, "") == want { // Only real files have the data of a filled volume.
		t.Error("an empty disk has the checksum of a full one")
	}
	for _, power := range []string{"off", "running"} {
		if power == "running" {
			must(t, s.a.StartDomain(ctx, def.UUID))
		}
		copied := hypervisor.RangeCopy{Path: root, To: s.createLayer(t, s.a, "", layerBytes), Range: whole}
		must(t, s.a.CopyRange(ctx, def.UUID, copied, hypervisor.MarkPrefix+power, nil))
		if got := sum(empty, copied.To); got != want {
			t.Errorf("%s: the copy has the checksum %s, and the disk %s", power, got, want)
		}
		s.wantMarks(t, def.UUID)
	}
}
