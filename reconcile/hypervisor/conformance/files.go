package conformance

import (
	"bytes"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// testFiles checks that a file is known under any spelling and on any host, and that a write shows.
func testFiles(t *testing.T, s *suite) {
	for _, h := range []hypervisor.Host{s.a, s.b} {
		_, err := h.EnsurePool(t.Context(), s.SharedPool)
		must(t, err)
	}
	create := func() hypervisor.Volume {
		return s.createVolume(t, s.a, s.SharedPool,
			hypervisor.VolumeSpec{Name: volumeName("identity.img"), Format: "raw", Bytes: 512})
	}
	one, other := create(), create()
	respelt := s.SharedPool.Path + "//" + one.Name
	stat := func(h hypervisor.Host) map[string]hypervisor.FileInfo {
		infos, err := h.StatFiles(t.Context(),
			[]string{one.Path, respelt, other.Path, one.Path + ".missing", "/missing/folder/file", "/dev/null"})
		must(t, err)
		return infos
	}
	here, there := stat(s.a), stat(s.b)
	if info := here[one.Path]; len(here) != 3 || info.Bytes != 512 || here[respelt] != info || there[one.Path] != info {
		t.Errorf("one file looks like several: %+v, and on the other host %+v", here, there)
	}
	must(t, s.a.UploadVolume(t.Context(), s.SharedPool, one.Name, bytes.NewReader(make([]byte, 512)), 512, nil))
	now := stat(s.b)
	if now[one.Path].Modified <= here[one.Path].Modified || now[one.Path] == now[other.Path] ||
		now[other.Path] != here[other.Path] {
		t.Errorf("before a write to %s: %+v; after it: %+v", one.Name, here, now)
	}
}
