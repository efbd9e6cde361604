package disk

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestEmptyRawDiskStaysSmall(t *testing.T) {
	w := newWorkshop(t)
	w.sh("truncate -s 64M disk.raw")
	image := w.image("disk.raw")
	image.Digest = sha256Of(w.read("disk.raw"))
	world := sim.New(sim.Options{})
	defer world.Close()
	host, err := world.Open(t.Context(), hypervisor.Target{URI: "sim://a1"})
	if err == nil {
		_, err = host.EnsurePool(t.Context(), local)
	}
	if err == nil { // A controller without qemu-img has died during its upload.
		name, _ := slotNames(image.Digest, "raw", 0)
		_, err = host.CreateVolume(t.Context(), local,
			hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 64 * mib})
	}
	if err != nil {
		t.Fatal(err)
	}
	images := &Images{Source: w.store, Cache: NewCache(CacheOptions{})}
	for range 2 { // The second time, it is found in the pool.
		got, err := images.EnsureImage(t.Context(), host, local, image, nil)
		if err != nil || got.Format != "qcow2" || got.Bytes != 64*mib || got.Digest != image.Digest {
			t.Fatalf("got %+v, %v", got, err)
		}
		images.Source = nil
	}

	t.Setenv("PATH", t.TempDir())
	w.store.dir = t.TempDir()
	if file, err := w.convert(image); err != nil || file.Path != image.Location || file.Digest != image.Digest {
		t.Errorf("without qemu-img: %+v, %v", file, err)
	}
}
