//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os/exec"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// mountSmall mounts 8 MiB where the libvirtd of a network namespace sees it.
const mountSmall = `set -e
for pid in $(ip netns pids "$1"); do
  [ "$(cat /proc/$pid/comm)" != libvirtd ] || exec nsenter -m -t $pid sh -c 'mkdir "$0" && mount -t tmpfs -o size=8m full "$0"' "$2"
done
exit 1`

// TestUploadToFullDisk: a disk that is full half-way is an error that says so.
func TestUploadToFullDisk(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	host, ctx := openHost(t, "kvm1", lab.Hosts[0].UnixURI()), t.Context()
	pool := hypervisor.Pool{Path: lab.Hosts[0].Local.Inside + "/full"}
	out, err := exec.CommandContext(ctx, "sh", "-c", mountSmall, "mount", lab.Hosts[0].Netns,
		pool.Path).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	_, err = host.EnsurePool(ctx, pool)
	must(t, err)
	size := int64(16 << 20)
	_, err = host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: "data.raw", Format: "raw", Bytes: size})
	must(t, err)
	data := bytes.Repeat([]byte("novaplan"), int(size/8))
	wantError(t, "upload", host.UploadVolume(ctx, pool, "data.raw", bytes.NewReader(data), size, nil),
		hypervisor.ErrNoSpace)
	wantError(t, "compared upload", host.UploadCompared(ctx, pool, "data.raw", bytes.NewReader(data), size, nil),
		hypervisor.ErrNoSpace)
	must(t, host.DeleteVolume(ctx, pool, "data.raw"))
}

// BenchmarkTransfer moves half a GiB to and from a host.
func BenchmarkTransfer(b *testing.B) {
	host, ctx := openHost(b, "kvm1", shared.Get(b).Hosts[0].URI), b.Context()
	pool, name := hypervisor.Pool{Path: shared.Get(b).Hosts[0].Local.Inside + "/transfer"}, "data.raw"
	_, err := host.EnsurePool(ctx, pool)
	must(b, err)
	data := make([]byte, 512<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	size := int64(len(data))
	_, err = host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	must(b, err)
	b.Cleanup(func() { must(b, host.DeleteVolume(context.Background(), pool, name)) })
	for _, way := range []struct {
		name string
		move func() error
	}{
		{"UploadVolume", func() error { return host.UploadVolume(ctx, pool, name, bytes.NewReader(data), size, nil) }},
		{"UploadCompared", func() error {
			return host.UploadCompared(ctx, pool, name, bytes.NewReader(data), size, nil)
		}},
		{"DownloadVolume", func() error { return host.DownloadVolume(ctx, pool, name, io.Discard, nil) }},
	} {
		b.Run(way.name, func(b *testing.B) {
			b.SetBytes(size)
			for b.Loop() {
				must(b, way.move())
			}
		})
	}
}
