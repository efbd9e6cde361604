package disk_test

import (
	"context"
	"errors"
	"testing"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// coarseClock is a host whose files all have the same length and times.
type coarseClock struct{ hypervisor.Host }

func (h coarseClock) StatFiles(ctx context.Context, paths []string) (map[string]hypervisor.FileInfo, error) {
	infos, err := h.Host.StatFiles(ctx, paths)
	for file := range infos {
		infos[file] = hypervisor.FileInfo{Bytes: 1, Modified: 1, Changed: 1}
	}
	return infos, err
}

func TestGateTellsOwnFilesOfOneInstantApart(t *testing.T) {
	const id = "0c0c0c0c-0000-4000-8000-000000000001"
	used, twin := disk.VolumeName(id, hypervisor.DiskRoot, 0, "raw"), disk.VolumeName(id, hypervisor.DiskRoot, 1, "raw")
	ctx, h, pool := t.Context(), coarseClock{sim.New(sim.Options{}).OpenDirect("a")}, hypervisor.Pool{Path: "/p"}
	if _, err := h.EnsurePool(ctx, pool); err != nil {
		t.Fatal(err)
	}
	var files []*disk.Target
	for _, name := range []string{used, twin, "maybe-a-link"} {
		if _, err := disk.Named("host.a", pool, name).Create(ctx, h, "raw", 512); err != nil {
			t.Fatal(err)
		}
		files = append(files, &disk.Target{Through: disk.Viewer{Name: "a", Host: h}, Pool: pool, Name: name})
	}
	base := disk.Image{Path: files[0].Path(), Format: "raw"}
	if _, err := disk.Named("host.a", pool, "clone").Clone(ctx, h, base, "qcow2", 512); err != nil {
		t.Fatal(err)
	}
	batch := disk.Gate{}.Open(files...)
	for i, want := range []error{disk.ErrInUse, nil, disk.ErrInUse} {
		if err := batch.Delete(ctx, files[i]); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", files[i].Name, err, want)
		}
	}
}
