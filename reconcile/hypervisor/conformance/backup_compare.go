package conformance

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// clusterSums are the checksums that a stream has told, by cluster.
type clusterSums map[int64]hypervisor.ClusterSum

// comparison returns the comparison with a disk of that size and these checksums.
func (c clusterSums) comparison(size int64, read io.Writer) *hypervisor.Comparison {
	all := make([]byte, size/hypervisor.ClusterBytes*hypervisor.ClusterSumBytes)
	for n, sum := range c {
		copy(all[n*hypervisor.ClusterSumBytes:], sum[:])
	}
	return &hypervisor.Comparison{Sums: bytes.NewReader(all), Read: read}
}

// testStreamDifferences streams a disk that has no usable mark, and compares it with several earlier contents.
func testStreamDifferences(t *testing.T, s *suite) {
	const size = 2 * mib
	if !s.hasBackupJobs(t) {
		return // testStreamDisks checks the refusal.
	}
	root := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("disk.raw"), Format: "raw", Bytes: size})
	content := randomBytes(size)
	if s.MarkContent != nil {
		s.MarkContent(content)
	}
	must(t, s.a.UploadVolume(t.Context(), s.LocalPool, root.Name, bytes.NewReader(content), size, nil))
	def := s.defineDomain(t, hypervisor.Disk{Path: root.Path, Format: "raw", Role: hypervisor.DiskRoot})
	must(t, s.a.StartDomain(t.Context(), def.UUID))
	stream := func(earlier *hypervisor.Comparison) (told clusterSums, incremental bool, err error) {
		to := s.createVolume(t, s.a, s.LocalPool,
			hypervisor.VolumeSpec{Name: volumeName("to.qcow2"), Format: "qcow2", Bytes: size})
		told = clusterSums{}
		done, err := s.a.StreamDisks(t.Context(), hypervisor.OfDomain(def.UUID), []hypervisor.DiskStream{{
			DiskCopy: hypervisor.DiskCopy{Path: root.Path, To: to.Path, Since: hypervisor.MarkPrefix + "lost"},
			Bytes:    size, Scanned: func(int64) {},
			Save:    func(_ hypervisor.Part, write func(io.Writer) error) error { return write(io.Discard) },
			Summed:  func(n int64, sum hypervisor.ClusterSum) { told[n] = sum },
			Compare: func(int64) *hypervisor.Comparison { return earlier },
		}}, hypervisor.MarkPrefix+"next")
		return told, err == nil && done.Incremental[0], err
	}
	all, incremental, err := stream(nil)
	if must(t, err); incremental || len(all) < 2 {
		t.Fatalf("without a comparison the copy has %d clusters, and is incremental: %v", len(all), incremental)
	}
	other, last := maps.Clone(all), slices.Max(slices.Collect(maps.Keys(all)))
	other[last] = hypervisor.ClusterSum{1}
	var read bytes.Buffer
	told, incremental, err := stream(other.comparison(size, &read))
	if must(t, err); !incremental || !maps.Equal(told, clusterSums{last: all[last]}) || read.Len() == 0 {
		t.Errorf("one cluster differs, but the copy has %v after reading %d bytes, and is incremental: %v",
			told, read.Len(), incremental)
	}
	reader, closed := io.Pipe()
	must(t, reader.Close())
	_, _, err = stream(all.comparison(size, closed))
	if !errors.Is(err, io.ErrClosedPipe) || errors.Is(err, hypervisor.ErrUnknown) {
		t.Errorf("the caller's failure has become: %v", err)
	}
	s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
}
