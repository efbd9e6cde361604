//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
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

// hangingReader stops the processes that serve a host's share once some bytes have been read from it.
type hangingReader struct {
	io.Reader
	left int
	hang func()
}

func (r *hangingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if r.left > 0 && n >= r.left {
		r.hang()
	}
	r.left -= n
	return n, err
}

// TestHangingShareSilencesNobody stops a share in the middle of an upload of unknown length, and of a download. Then the
// caller gives up. The host must list its domains throughout, and lose the copier once the share is back.
func TestHangingShareSilencesNobody(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "shared=squash", "proxy"))
	host, pool := openHost(t, "kvm1", lab.Hosts[0].URI), hypervisor.Pool{Path: lab.Shared.Inside, Shared: true}
	must(t, errorOf(host.EnsurePool(t.Context(), pool)))
	signalShare := func(signal string) {
		_ = exec.Command("sh", "-c", `for p in $(ip netns pids "$0"); do
			[ "$(cat /proc/$p/comm)" != bindfs ] || kill -$1 $p; done`, lab.Hosts[0].Netns, signal).Run() // Some have ended.
	}
	t.Cleanup(func() { signalShare("CONT") })
	data := make([]byte, 70<<20+123)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	put := func(ctx context.Context, name string, r io.Reader) error {
		must(t, errorOf(host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 1})))
		return host.UploadVolume(ctx, pool, name, r, hypervisor.UntilEOF, nil)
	}
	must(t, put(t.Context(), "whole", bytes.NewReader(data)))
	if stored, err := os.ReadFile(lab.Shared.Outside + "/whole"); !bytes.Equal(stored, data) {
		t.Fatalf("the file has %d other bytes: %v", len(stored), err)
	}
	domains := func() string {
		out, err := exec.Command("timeout", "20", "virsh", "-qc", lab.Hosts[0].URI, "list", "--all").CombinedOutput()
		if err != nil {
			t.Fatalf("the host doesn't answer: %v: %s", err, out)
		}
		return string(out)
	}
	for _, transfer := range []func(ctx context.Context, hang func()) error{
		func(ctx context.Context, hang func()) error {
			return put(ctx, "part", &hangingReader{bytes.NewReader(data), 20 << 20, hang})
		},
		func(ctx context.Context, hang func()) error {
			once := sync.OnceFunc(hang)
			return host.DownloadVolume(ctx, pool, "whole", io.Discard, func(int64) { once() })
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		hangs, ended := make(chan struct{}), make(chan error, 1)
		go func() { ended <- transfer(ctx, func() { signalShare("STOP"); close(hangs) }) }()
		<-hangs
		for second := range 20 {
			if time.Sleep(time.Second); second == 5 {
				cancel()
				wantError(t, "the abandoned transfer", <-ended, context.Canceled)
			}
			if !strings.Contains(domains(), "np-copy-") {
				t.Fatal("no copier waits for the share")
			}
		}
		cancel()
		signalShare("CONT")
		for deadline := time.Now().Add(3 * time.Minute); strings.Contains(domains(), "np-"); time.Sleep(time.Second) {
			if time.Now().After(deadline) {
				t.Fatal("the copier stays")
			}
		}
	}
}

// TestTransfersWithoutACopier: files in a folder that QEMU can't enter go through libvirt's streams.
func TestTransfersWithoutACopier(t *testing.T) {
	tier.Of(t, tier.All)
	lab := labtest.Up(t, 1, labtest.Traits("kvm1", "user=libvirt-qemu"))
	host, ctx := openHost(t, "kvm1", lab.Hosts[0].URI), t.Context()
	pool := hypervisor.Pool{Path: lab.Hosts[0].Local.Inside + "/closed/open"}
	lab.Exec("kvm1", "sh", "-c", `mkdir -p "$0" && chmod 700 "$0/.."`, pool.Path)
	must(t, errorOf(host.EnsurePool(ctx, pool)))
	data := bytes.Repeat([]byte("novaplan!"), 2<<20)
	clear(data[15<<20 : 17<<20]) // at the end of one stream, and the beginning of the next
	for name, size := range map[string]int64{"known": int64(len(data)), "unknown": hypervisor.UntilEOF} {
		must(t, errorOf(host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 1})))
		must(t, host.UploadVolume(ctx, pool, name, bytes.NewReader(data), size, nil))
		var got bytes.Buffer
		if err := host.DownloadVolume(ctx, pool, name, &got, nil); err != nil || !bytes.Equal(got.Bytes(), data) {
			t.Errorf("%s length: %d other bytes: %v", name, got.Len(), err)
		}
	}
}

// TestDownloadKeepsNoGuestFromStarting: its copier may outlive the controller.
func TestDownloadKeepsNoGuestFromStarting(t *testing.T) {
	tier.Of(t, tier.All)
	g := newReplicatedGuest(t, shared.Get(t))
	g.write("write -P 2 0 20M")
	must(t, g.here.DestroyDomain(t.Context(), g.def.UUID))
	started := errors.New("nothing was downloaded")
	start := sync.OnceFunc(func() { started = g.here.StartDomain(t.Context(), g.def.UUID) })
	must(t, g.here.DownloadVolume(t.Context(), g.here.pool(), path.Base(g.disk), io.Discard, func(int64) { start() }))
	must(t, started)
}
