//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestWrittenDataCrossesTheNetworkOnce uploads a file and loads a disk from it. A byte that changes on its way must be
// found, and a host that computes no checksums has the data read back.
func TestWrittenDataCrossesTheNetworkOnce(t *testing.T) {
	tier.Of(t, tier.All)
	w, ctx := newWay(t, shared.Get(t), "kvm1", "kvm2"), t.Context()
	const size, marker = 32 << 20, "a byte of this changes"
	data, source := make([]byte, size), path.Join(t.TempDir(), "disk")
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	copy(data[size/2+1000:], marker)
	must(t, os.WriteFile(source, data, 0o600))
	w.shell(`qemu-img convert -f raw -O qcow2 $0 $0.qcow2`, source)
	file, err := os.ReadFile(source + ".qcow2")
	must(t, err)
	file = append(file, "an odd end"...)
	pool := hypervisor.Pool{Path: w.from.Local.Inside}
	must(t, errorOf(w.source.EnsurePool(ctx, pool)))
	for name, write := range map[string]func(hypervisor.Host, hypervisor.Volume) error{
		"upload": func(h hypervisor.Host, to hypervisor.Volume) error {
			return h.UploadCompared(ctx, pool, to.Name, bytes.NewReader(file), int64(len(file)), nil)
		},
		"load": func(h hypervisor.Host, to hypervisor.Volume) error {
			return h.LoadCopies(ctx, uuid.NewString(), hypervisor.LoadRequest{
				To: hypervisor.Content{Path: to.Path, Format: "qcow2"},
				Copies: []hypervisor.StoredCopy{
					func(_ context.Context, use func(io.Reader) error) error { return use(bytes.NewReader(file)) },
				},
			}, nil)
		},
	} {
		for _, c := range []struct {
			spoilt []string
			times  float64 // that the data crosses the network, or 0 if the copy must fail
		}{{nil, 1.05}, {[]string{"x-debug"}, 2.05}, {[]string{marker}, 0}, {[]string{"x-debug", marker}, 0}} {
			to, err := createTemporary(t, w.source, pool, hypervisor.VolumeSpec{Format: "qcow2", Bytes: size})
			must(t, err)
			h, carried := w.openMetered(c.spoilt...)
			switch err := write(h, to); {
			case c.times == 0 && !strings.Contains(fmt.Sprint(err), "differs"):
				t.Errorf("%s, %+v: %v", name, c, err)
			case c.times > 0 && (err != nil || float64(carried.Load()) > c.times*size):
				t.Errorf("%s, %+v: %v, after %d bytes", name, c, err, carried.Load())
			case c.times > 0:
				w.shell(`qemu-img compare -f raw $0 $1`, source, path.Join(w.from.Local.Outside, to.Name))
			}
			if !w.hasNoCopiers() {
				t.Errorf("%s, %+v: a copier is left", name, c)
			}
		}
	}
}

// TestHolesStayOffTheNetwork downloads a sparse raw file, and uploads it into a volume of its length.
func TestHolesStayOffTheNetwork(t *testing.T) {
	tier.Of(t, tier.All)
	w, ctx := newWay(t, shared.Get(t), "kvm1", "kvm2"), t.Context()
	const size = 1<<30 + 5<<20
	pool := hypervisor.Pool{Path: w.from.Local.Inside}
	must(t, errorOf(w.source.EnsurePool(ctx, pool)))
	var files []string
	for range 2 {
		v, err := createTemporary(t, w.source, pool, hypervisor.VolumeSpec{Format: "raw", Bytes: size})
		must(t, err)
		files = append(files, path.Join(w.from.Local.Outside, v.Name))
	}
	w.shell(`for at in 0 500 1023; do dd if=/dev/urandom of=$0 bs=1M seek=$at count=2 conv=notrunc; done`, files[0])
	h, carried := w.openMetered()
	content, sink := io.Pipe()
	go func() { sink.CloseWithError(h.DownloadVolume(ctx, pool, path.Base(files[0]), sink, nil)) }()
	must(t, h.UploadCompared(ctx, pool, path.Base(files[1]), content, size, nil))
	if w.shell(`cmp $0 $1; [ $(du -m $1 | cut -f1) -lt 10 ]`, files...); carried.Load() > 15<<20 {
		t.Errorf("%d bytes were carried for 6 MiB of data", carried.Load())
	}
}
