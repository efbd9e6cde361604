package conformance

import (
	"bytes"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// checkSubfolder follows a subfolder of a shared pool through its life, twice, as two hosts see it.
func (s *suite) checkSubfolder(t *testing.T) {
	const file, content = "np-backup-a.json", "content"
	ctx, name := t.Context(), "np-backup-db-"+uuid.NewString()[:8]
	sub := hypervisor.Pool{Path: path.Join(s.SharedPool.Path, name), Shared: true}
	spec := hypervisor.VolumeSpec{Name: file, Format: "raw", Bytes: 1}
	for range 2 {
		for _, h := range []hypervisor.Host{s.a, s.b} {
			if info, err := h.EnsurePool(ctx, sub); err != nil || info.Available < 1 {
				t.Fatalf("a subfolder to be made has the size %+v: %v", info, err)
			}
		}
		_, err := s.b.ListVolumes(ctx, sub)
		wantErr(t, "list a missing subfolder", err, hypervisor.ErrNotFound)

		_, err = s.a.CreateVolume(ctx, sub, spec)
		must(t, err)
		must(t, s.a.UploadVolume(ctx, sub, file, strings.NewReader(content), int64(len(content)), nil))
		var read bytes.Buffer
		must(t, s.b.DownloadVolume(ctx, sub, file, &read, nil))
		infos, err := s.b.StatFiles(ctx, []string{path.Join(sub.Path, file), path.Join(sub.Path, "other")})
		if err != nil || read.String() != content || len(infos) != 1 {
			t.Errorf("the other host reads %q and finds %v: %v", &read, infos, err)
		}
		listed, err := s.b.ListVolumes(ctx, s.SharedPool)
		if err != nil || !slices.ContainsFunc(listed, func(v hypervisor.Volume) bool {
			return v.Name == name && v.Format == hypervisor.SubfolderFormat
		}) {
			t.Errorf("its pool has %+v: %v", listed, err)
		}

		if s.b.DeleteVolume(ctx, s.SharedPool, name) == nil {
			t.Error("a subfolder with a file was removed")
		}
		must(t, s.b.DeleteVolume(ctx, sub, file))
		must(t, s.b.DeleteVolume(ctx, s.SharedPool, name))
	}
	unmounted := hypervisor.Pool{Path: path.Join(s.MissingPool.Path, name), Shared: true}
	_, err := s.a.CreateVolume(ctx, unmounted, spec)
	wantErr(t, "make a subfolder of a missing share", err, hypervisor.ErrNotFound)
}
