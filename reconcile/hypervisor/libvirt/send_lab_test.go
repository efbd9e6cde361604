//go:build lab

package libvirt_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// meteredConn counts the bytes of both directions.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// prepareSend makes a sparse file with 16 MiB of data, a snapshot, a bitmap and an odd length, and a blank one for its
// copy. It returns their paths on this machine too.
func (w *way) prepareSend() (req hypervisor.SendRequest, from, to string) {
	pool, name := hypervisor.Pool{Path: w.from.Local.Inside}, uuid.NewString()
	for _, host := range []hypervisor.Host{w.source, openHost(w.t, w.to.Name, w.to.UnixURI())} {
		_, err := host.EnsurePool(w.t.Context(), pool)
		must(w.t, err)
		_, err = host.CreateVolume(w.t.Context(), pool,
			hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 1 << 30})
		must(w.t, err)
	}
	from, to = w.from.Local.Outside+"/"+name, w.to.Local.Outside+"/"+name
	w.shell(`qemu-io -c "write -P 7 0 16M" $0; qemu-img snapshot -c old $0; qemu-img bitmap --add $0 changes
		truncate -s 100000001 $0`, from)
	return hypervisor.SendRequest{
		Dest: w.req.Dest, Address: w.req.Address, Encrypted: w.req.Encrypted,
		FromPool: pool, From: name, ToPool: pool, To: name,
	}, from, to
}

func (w *way) shell(script string, args ...string) {
	w.t.Helper()
	if out, err := exec.Command("sh", append([]string{"-exc", script}, args...)...).CombinedOutput(); err != nil {
		w.t.Errorf("%v: %s", err, out)
	}
}

// sendFile sends a file, which must arrive equal and sparse.
func (w *way) sendFile() {
	req, from, to := w.prepareSend()
	must(w.t, w.source.SendVolume(w.t.Context(), uuid.NewString(), req, nil))
	w.shell(`cmp $0 $1; [ $(du -m $1 | cut -f1) -lt 20 ]; rm $0 $1`, from, to)
}

func (w *way) hasNoCopiers() bool {
	return !strings.Contains(w.lab.Virsh(w.from.Name, "list", "--all")+w.lab.Virsh(w.to.Name, "list", "--all"),
		"np-copy")
}

// A copy within a host keeps the file's length, holes, snapshots and bitmaps, and is compared too.
func TestSendVolumeWithinAHost(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	sent, from, unused := w.prepareSend()
	defer w.shell(`rm $0 $1`, from, unused)
	for _, c := range []struct{ readOnly, spoilt bool }{{}, {readOnly: true}, {spoilt: true}} {
		req := hypervisor.SendRequest{
			FromPool: sent.FromPool, From: sent.From, ToPool: sent.FromPool, To: uuid.NewString(), ReadOnly: c.readOnly,
		}
		_, err := w.source.CreateVolume(t.Context(), req.ToPool,
			hypervisor.VolumeSpec{Name: req.To, Format: "qcow2", Bytes: 1 << 30})
		must(t, err)
		to, sampled := w.from.Local.Outside+"/"+req.To, false
		err = w.source.SendVolume(t.Context(), uuid.NewString(), req, func(now hypervisor.SendProgress) {
			sampled = sampled || now.Sampling
			if c.spoilt && !now.Comparing && now.Done == now.Total {
				w.shell(`printf x | dd of=$0 bs=1 seek=50000000 conv=notrunc`, to)
			}
		})
		if !c.spoilt {
			must(t, err)
			w.shell(`cmp $0 $1; [ $(du -m $1 | cut -f1) -lt 20 ]`, from, to)
		} else if !strings.Contains(fmt.Sprint(err), "differs") {
			t.Errorf("the comparison didn't find the wrong byte: %v", err)
		}
		if sampled || !w.hasNoCopiers() {
			t.Errorf("%+v: only samples were compared (%v), or a copier is left", c, sampled)
		}
		w.shell(`rm $0`, to)
	}
}

func TestSendVolume(t *testing.T) {
	tier.Of(t, tier.All)
	w, ctx, id := newWay(t, shared.Get(t), "kvm1", "kvm2"), t.Context(), uuid.NewString()
	var carried atomic.Int64
	source, err := libvirt.New(libvirt.Options{Dial: func(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
		conn, err := dial.Libvirtd(ctx, e)
		return meteredConn{conn, &carried}, err
	}}).Open(ctx, hypervisor.Target{Name: "kvm1", URI: w.from.URI})
	must(t, err)
	defer source.Close()
	w.source = source
	w.sendFile()
	t.Logf("the connections to both hosts carried %d bytes", carried.Load())
	if carried.Load() > 1<<20 {
		t.Error("the file went through this process")
	}

	req, from, to := w.prepareSend()
	defer w.shell(`rm $0 $1`, from, to)
	err = source.SendVolume(ctx, id, req, func(now hypervisor.SendProgress) {
		if !now.Comparing && now.Done == now.Total {
			w.shell(`printf x | dd of=$0 bs=1 seek=50000000 conv=notrunc`, to)
		}
	})
	wantError(t, "a copy with one wrong byte", err, hypervisor.ErrRefused)
	if !strings.Contains(fmt.Sprint(err), "differs") || !w.hasNoCopiers() {
		t.Errorf("the comparison didn't find the byte, or a copier is left: %v", err)
	}

	req.BandwidthMiBps = 1
	var killed sync.Once
	err = source.SendVolume(ctx, id, req, func(hypervisor.SendProgress) { killed.Do(func() { source.Close() }) })
	wantError(t, "a copy that loses its connections", err, hypervisor.ErrUnknown)
	eventually(t, "the copiers end by themselves", w.hasNoCopiers)
}

// connWithoutQuorum makes QEMU refuse the quorum driver, as RHEL's does.
type connWithoutQuorum struct{ net.Conn }

func (c connWithoutQuorum) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, []byte(`"quorum"`), []byte(`"absent"`)))
}

func TestSendVolumeWithoutQuorum(t *testing.T) {
	tier.Of(t, tier.All)
	w, ctx := newWay(t, shared.Get(t), "kvm1", "kvm2"), t.Context()
	var carried atomic.Int64
	source, err := libvirt.New(libvirt.Options{Dial: func(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
		conn, err := dial.Libvirtd(ctx, e)
		return meteredConn{connWithoutQuorum{conn}, &carried}, err
	}}).Open(ctx, hypervisor.Target{Name: "kvm1", URI: w.from.URI})
	must(t, err)
	defer source.Close()
	w.source = source
	if w.sendFile(); carried.Load() > 12<<20 {
		t.Errorf("%d bytes went through this process", carried.Load())
	}

	req, from, to := w.prepareSend()
	defer w.shell(`rm $0 $1`, from, to)
	sampled := false
	err = source.SendVolume(ctx, uuid.NewString(), req, func(now hypervisor.SendProgress) {
		if sampled = now.Sampling; !now.Comparing && now.Done == now.Total {
			w.shell(`dd if=/dev/zero of=$0 bs=1M seek=8 count=4 conv=notrunc`, to)
		}
	})
	wantError(t, "a copy that lacks a part", err, hypervisor.ErrRefused)
	if !sampled || !strings.Contains(fmt.Sprint(err), "differs") || !w.hasNoCopiers() {
		t.Errorf("no sample found the part, or a copier is left: %v", err)
	}
}

// TestSendVolumeSkipsHoles would take an hour if holes counted against the bandwidth.
func TestSendVolumeSkipsHoles(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, to := w.prepareSend()
	w.shell(`truncate -s 0 $0 $1; truncate -s 4G $0`, from, to)
	req.BandwidthMiBps = 1
	must(t, w.source.SendVolume(t.Context(), uuid.NewString(), req, func(now hypervisor.SendProgress) {
		if now.Sampling {
			t.Error("QEMU refused the comparison")
		}
	}))
	w.shell(`qemu-img compare -f raw -F raw $0 $1; [ $(du -m $1 | cut -f1) -lt 20 ]; rm $0 $1`, from, to)
}

func TestUploadComparedKeepsHoles(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, to := w.prepareSend()
	const size = 300000001
	w.shell(`truncate -s $1 $0; for at in 67108863 90000000 95000000 268435455; do
		printf xy | dd of=$0 bs=1 seek=$at conv=notrunc; done`, from, fmt.Sprint(size))
	content, err := os.Open(from)
	must(t, err)
	defer content.Close()
	must(t, openHost(t, w.to.Name, w.to.UnixURI()).UploadCompared(t.Context(), req.ToPool, req.To, content, size, nil))
	w.shell(`cmp $0 $1; [ $(du -m $1 | cut -f1) -lt 80 ]; rm $0 $1`, from, to)
}
