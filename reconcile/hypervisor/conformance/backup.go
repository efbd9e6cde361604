package conformance

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testBackup follows the marks of a qcow2 and a raw disk through a start of their domain.
func testBackup(t *testing.T, s *suite) {
	ctx := t.Context()
	const size = 4 * mib
	const first, second, third = hypervisor.MarkPrefix + "a", hypervisor.MarkPrefix + "b", hypervisor.MarkPrefix + "c"
	empty := func(backing string) string {
		return s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{
			Name: volumeName("disk.qcow2"), Format: "qcow2", Bytes: size, BackingPath: backing, BackingFormat: "raw",
		}).Path
	}
	root, raw := empty(s.createFilledVolume(t, size).Path), s.createFilledVolume(t, size).Path
	def := s.defineDomain(t, hypervisor.Disk{Path: root, Format: "qcow2", Role: hypervisor.DiskRoot},
		hypervisor.Disk{Path: raw, Format: "raw", Role: hypervisor.DiskEphemeral})
	if !s.hasBackupJobs(t) {
		_, err := s.a.BackUpDisks(ctx, hypervisor.OfDomain(def.UUID),
			[]hypervisor.DiskCopy{{Path: root, To: empty("")}}, first, nil)
		wantErr(t, "back up without backup jobs", err, hypervisor.ErrUnsupported)
		return
	}
	inMemory := false
	s.checkLoneBackup(t, empty)
	backUp := func(since, mark string, want ...bool) string {
		t.Helper()
		disks := []hypervisor.DiskCopy{
			{Path: root, To: empty(""), Since: since}, {Path: raw, To: empty(""), Since: since, MarkInMemory: inMemory},
		}
		changes, err := s.a.MeasureChanges(ctx, hypervisor.OfDomain(def.UUID), disks)
		must(t, err)
		for i, d := range disks {
			if _, measured := changes[d.Path]; measured != want[i] {
				t.Errorf("since %q the changes are %v; want those of %s: %v", since, changes, d.Path, want[i])
			}
		}
		done, err := s.a.BackUpDisks(ctx, hypervisor.OfDomain(def.UUID), disks, mark, nil)
		must(t, err)
		if !slices.Equal(done.Incremental, want) {
			t.Errorf("since %q the copies are incremental: %v, want %v", since, done.Incremental, want)
		}
		return disks[0].To
	}
	full := backUp("", first, false, false)
	s.wantMarks(t, def.UUID, first)
	must(t, s.a.StartDomain(ctx, def.UUID))
	changes := backUp(first, second, true, false)
	s.wantMarks(t, def.UUID, first, second)
	must(t, s.a.DropMarks(ctx, hypervisor.OfDomain(def.UUID), []string{first, hypervisor.MarkPrefix + "never"}))
	s.wantMarks(t, def.UUID, second)
	inMemory = true
	backUp(first, third, false, false)
	backUp(third, third+"2", true, true)
	s.wantPower(t, s.a, def.UUID, hypervisor.PowerRunning)
	must(t, s.a.DestroyDomain(ctx, def.UUID))
	must(t, s.a.StartDomain(ctx, def.UUID))
	backUp(third, third+"3", true, false)

	merged := empty("")
	must(t, s.a.CopyVolume(ctx, def.UUID, hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: changes, Format: "qcow2"}, Below: []string{full},
		To: hypervisor.Content{Path: merged, Format: "qcow2"},
	}, nil))
	if s.Compare != nil {
		s.Compare(t, root, merged)
	}
}

func (s *suite) wantMarks(t *testing.T, uuid string, want ...string) {
	t.Helper()
	if marks, err := s.a.ListMarks(t.Context(), hypervisor.OfDomain(uuid)); err != nil || !slices.Equal(marks, want) {
		t.Errorf("the marks are %q (%v), want %q", marks, err, want)
	}
}

func (s *suite) hasBackupJobs(t *testing.T) bool {
	t.Helper()
	info, err := s.a.HostInfo(t.Context())
	must(t, err)
	return info.LibvirtVersion == 0 || info.LibvirtVersion >= 7_002_000
}
