package conformance

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testStreamDisks streams a disk of a stopped and of a running domain, with a failure of the caller in between.
func testStreamDisks(t *testing.T, s *suite) {
	const size = 4 * mib
	ctx := t.Context()
	empty := func(backing string) hypervisor.Volume {
		return s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{
			Name: volumeName("disk.qcow2"), Format: "qcow2", Bytes: size, BackingPath: backing, BackingFormat: "raw",
		})
	}
	root := empty(s.createFilledVolume(t, size).Path).Path
	def := s.defineDomain(t, hypervisor.Disk{Path: root, Format: "qcow2", Role: hypervisor.DiskRoot})
	var file bytes.Buffer
	stream := func(mark string, failure error) (hypervisor.Copied, error) {
		file.Reset()
		return s.a.StreamDisks(ctx, hypervisor.OfDomain(def.UUID), []hypervisor.DiskStream{{
			DiskCopy: hypervisor.DiskCopy{Path: root, To: empty("").Path, Since: hypervisor.MarkPrefix + "a"},
			Bytes:    size, Scanned: func(int64) {},
			Save: func(part hypervisor.Part, write func(io.Writer) error) error {
				if err := write(&file); err != nil || int64(file.Len()) != part.Length {
					t.Errorf("%d of %d bytes have arrived: %v", file.Len(), part.Length, err)
				}
				return failure
			},
		}}, hypervisor.MarkPrefix+mark)
	}
	full, err := stream("a", nil)
	if !s.hasBackupJobs(t) {
		wantErr(t, "stream without backup jobs", err, hypervisor.ErrUnsupported)
		return
	}
	if must(t, err); s.Compare != nil {
		copied := empty("")
		must(t, s.a.UploadVolume(ctx, s.LocalPool, copied.Name, &file, int64(file.Len()), nil))
		s.Compare(t, root, copied.Path)
	}
	must(t, s.a.StartDomain(ctx, def.UUID))
	_, err = stream("b", io.ErrShortWrite)
	if !errors.Is(err, io.ErrShortWrite) || errors.Is(err, hypervisor.ErrUnknown) {
		t.Errorf("the caller's failure has become: %v", err)
	}
	next, err := stream("c", nil)
	if must(t, err); full.Incremental[0] || !next.Incremental[0] {
		t.Errorf("the first copy is %+v, and the last %+v", full, next)
	}
	s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
}
