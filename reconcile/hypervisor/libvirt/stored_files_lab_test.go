//go:build lab

package libvirt_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// editingConn passes what is sent through a function.
type editingConn struct {
	net.Conn
	edit func([]byte) []byte
}

func (c editingConn) Write(p []byte) (int, error) { return c.Conn.Write(c.edit(p)) }

// openEdited opens the source with an editingConn.
func (w *way) openEdited(edit func([]byte) []byte) hypervisor.Host {
	h, err := libvirt.New(libvirt.Options{Dial: func(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
		conn, err := dial.Libvirtd(ctx, e)
		return editingConn{conn, edit}, err
	}}).Open(w.t.Context(), hypervisor.Target{Name: w.from.Name, URI: w.from.URI})
	must(w.t, err)
	w.t.Cleanup(func() { h.Close() })
	return h
}

// misspell makes QEMU lack what a word names.
func misspell(p []byte, word string) []byte {
	return bytes.ReplaceAll(p, []byte(word), bytes.Repeat([]byte("x"), len(word)))
}

func TestChecksumFile(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, to := w.prepareSend()
	defer w.shell(`rm $0 $1`, from, to)
	const head, piece = hypervisor.HeadBytes, hypervisor.PieceBytes
	for _, length := range []int{0, head + 511, head + 512, head + piece, head + 2*piece + 70001} {
		w.shell(`head -c $1 /dev/urandom >$0`, from, fmt.Sprint(length))
		content, err := os.ReadFile(from)
		must(t, err)
		want := hypervisor.NewSummer()
		_, _ = want.Write(content)
		got, err := w.source.ChecksumFile(t.Context(), uuid.NewString(), req.FromPool, req.From, 0, func(_, _ int64) {})
		if must(t, err); got.Sum != want.Finish().Sum {
			t.Errorf("the checksum of %d bytes is wrong", length)
		}
	}
	_, err := w.openEdited(func(p []byte) []byte { return misspell(p, "x-debug") }).
		ChecksumFile(t.Context(), uuid.NewString(), req.FromPool, req.From, 0, func(_, _ int64) {})
	wantError(t, "a QEMU without the command", err, hypervisor.ErrUnsupported)
}

func TestCopyVolumeCompares(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, unused := w.prepareSend()
	defer w.shell(`rm $0 $0.copy $1`, from, unused)
	inside := req.FromPool.Path + "/" + req.From
	for _, tc := range []struct {
		lacks                  string
		compress, full, spoilt bool
		at                     string // where it is spoilt, if not in its data
	}{
		{compress: true}, {compress: true, spoilt: true}, {spoilt: true}, {lacks: "zstd", compress: true},
		{lacks: "quorum"}, {lacks: "quorum", compress: true, spoilt: true},
		{compress: true, spoilt: true, at: "1023M"}, {compress: true, full: true, spoilt: true, at: "1023M"},
		{lacks: "blkdebug", compress: true}, {lacks: "blkdebug", spoilt: true},
		{compress: true, full: true}, {lacks: `compress","file`, compress: true, full: true},
	} {
		w.shell(`qemu-img create -f qcow2 $0.copy 1G`, from)
		var once sync.Once
		h := w.openEdited(func(p []byte) []byte {
			// Only the copier that compares has the copy as a read-only disk.
			if tc.spoilt && bytes.Contains(p, []byte(`.copy"/><readonly/>`)) {
				once.Do(func() { w.shell(`qemu-io -c "write -P 9 $1 1" $0.copy`, from, cmp.Or(tc.at, "1M")) })
			}
			return misspell(p, tc.lacks)
		})
		sampled := false
		err := h.CopyVolume(t.Context(), uuid.NewString(), hypervisor.VolumeCopy{
			From: hypervisor.Content{Path: inside, Format: "qcow2"}, Bytes: 1 << 30,
			To:       hypervisor.Content{Path: inside + ".copy", Format: "qcow2"},
			Compress: tc.compress, Full: tc.full, BytesPerSecond: 64 << 20,
		}, func(now hypervisor.SendProgress) { sampled = now.Sampling })
		if tc.spoilt && !strings.Contains(fmt.Sprint(err), "differs") ||
			!tc.spoilt && (err != nil || sampled != (tc.lacks == "quorum")) || !w.hasNoCopiers() {
			t.Errorf("%+v: %v; sampled: %v", tc, err, sampled)
		}
	}
}
