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

// withoutShare is a host that finds nothing in its shared pools.
type withoutShare struct{ hypervisor.Host }

func (h withoutShare) SelectVolumes(
	ctx context.Context, p hypervisor.Pool, keep hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	if p.Shared {
		return nil, nil
	}
	return h.Host.SelectVolumes(ctx, p, keep)
}

// No domain names a base, so only the listing of its pool shows that it is needed.
func TestGateTrustsNoListingOfALostShare(t *testing.T) {
	const id = "0c0c0c0c-0000-4000-8000-000000000001"
	ctx, h := t.Context(), sim.New(sim.Options{}).OpenDirect("a")
	local, share := hypervisor.Pool{Path: "/p"}, hypervisor.Pool{Path: "/s", Shared: true}
	name := disk.VolumeName(id, hypervisor.DiskRoot, 0, "qcow2")
	for _, pool := range []hypervisor.Pool{local, share} {
		_, err := h.EnsurePool(ctx, pool)
		if err == nil {
			_, err = disk.Named("host.a", pool, name).Create(ctx, h, "qcow2", 512)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	base := disk.Image{Path: "/s/" + name, Format: "qcow2"}
	if _, err := disk.Named("host.a", share, "overlay").Clone(ctx, h, base, "qcow2", 512); err != nil {
		t.Fatal(err)
	}
	blind, seeing := disk.Viewer{Name: "a", Host: withoutShare{h}}, disk.Viewer{Name: "b", Host: h}
	for want, through := range map[error]disk.Viewer{disk.ErrInUse: seeing, disk.ErrUnread: blind} {
		f := &disk.Target{Through: through, Pool: share, Name: name, Shared: true}
		batch := disk.Gate{Pools: []hypervisor.Pool{local, share}}.Open(&disk.Target{Through: blind, Pool: local, Name: name}, f)
		if err := batch.Delete(ctx, f); !errors.Is(err, want) {
			t.Errorf("through %s: got %v, want %v", through.Name, err, want)
		}
	}
}
