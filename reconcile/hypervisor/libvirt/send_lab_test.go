//go:build lab

package libvirt_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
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

// openMetered opens the source, and counts what this process exchanges with both hosts. Their QEMU lacks what the words
// name.
func (w *way) openMetered(lacks ...string) (hypervisor.Host, *atomic.Int64) {
	var carried atomic.Int64
	edit := func(p []byte) []byte {
		for _, word := range lacks {
			p = misspell(p, word)
		}
		return p
	}
	h, err := libvirt.New(libvirt.Options{Dial: func(ctx context.Context, e dial.Endpoint) (net.Conn, error) {
		conn, err := dial.Libvirtd(ctx, e)
		return meteredConn{editingConn{conn, edit}, &carried}, err
	}}).Open(w.t.Context(), hypervisor.Target{Name: w.from.Name, URI: w.from.URI})
	must(w.t, err)
	w.t.Cleanup(func() { h.Close() })
	return h, &carried
}

// sentByHosts returns the bytes that both hosts have put on the network.
func (w *way) sentByHosts() (sum int64) {
	for _, netns := range []string{w.from.Netns, w.to.Netns} {
		out, err := exec.Command("ip", "netns", "exec", netns, "cat", "/sys/class/net/eth0/statistics/tx_bytes").Output()
		must(w.t, err)
		sent, err := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
		must(w.t, err)
		sum += sent
	}
	return sum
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
	source, carried := w.openMetered()
	w.source = source
	before := w.sentByHosts()
	w.sendFile()
	if sent := w.sentByHosts() - before; carried.Load() > 2<<20 || sent > 18<<20 {
		t.Errorf("for 16 MiB, the hosts sent %d bytes, and this process carried %d", sent, carried.Load())
	}

	req, from, to := w.prepareSend()
	defer w.shell(`rm $0 $1`, from, to)
	var err error
	for _, at := range []string{"100000", "5000000", "50000000"} { // in the head, in data, and in a hole
		err = source.SendVolume(ctx, id, req, func(now hypervisor.SendProgress) {
			if !now.Comparing && now.Done == now.Total {
				w.shell(`printf x | dd of=$0 bs=1 seek=$1 conv=notrunc`, to, at)
			}
		})
		wantError(t, "a copy with one wrong byte", err, hypervisor.ErrRefused)
		if !strings.Contains(fmt.Sprint(err), "differs") || !w.hasNoCopiers() {
			t.Errorf("the comparison didn't find byte %s, or a copier is left: %v", at, err)
		}
	}

	req.BandwidthMiBps = 1
	var killed sync.Once
	err = source.SendVolume(ctx, id, req, func(hypervisor.SendProgress) { killed.Do(func() { source.Close() }) })
	wantError(t, "a copy that loses its connections", err, hypervisor.ErrUnknown)
	eventually(t, "the copiers end by themselves", w.hasNoCopiers)
}

// TestSendVolumeOnLesserHosts: each way of comparing stands in for the one before. RHEL's QEMU lacks the quorum driver.
func TestSendVolumeOnLesserHosts(t *testing.T) {
	tier.Of(t, tier.All)
	w, ctx := newWay(t, shared.Get(t), "kvm1", "kvm2"), t.Context()
	for _, c := range []struct {
		lacks              []string
		noSamples, sampled bool
		mostCarried        int64
	}{
		{lacks: []string{"quorum"}, mostCarried: 2 << 20},
		{lacks: []string{"x-debug"}, mostCarried: 2 << 20},
		{lacks: []string{"x-debug", "quorum"}, sampled: true, mostCarried: 12 << 20},
		{lacks: []string{"x-debug", "quorum"}, noSamples: true, mostCarried: 200 << 20},
	} {
		source, carried := w.openMetered(c.lacks...)
		req, from, to := w.prepareSend()
		req.NoSamples = c.noSamples
		must(t, source.SendVolume(ctx, uuid.NewString(), req, nil))
		if w.shell(`cmp $0 $1`, from, to); carried.Load() > c.mostCarried {
			t.Errorf("%+v: %d bytes went through this process", c, carried.Load())
		}
		sampled := false
		err := source.SendVolume(ctx, uuid.NewString(), req, func(now hypervisor.SendProgress) {
			if sampled = now.Sampling; !now.Comparing && now.Done == now.Total {
				w.shell(`dd if=/dev/zero of=$0 bs=1M seek=10 count=4 conv=notrunc`, to)
			}
		})
		wantError(t, "a copy that lacks a part", err, hypervisor.ErrRefused)
		if sampled != c.sampled || !strings.Contains(fmt.Sprint(err), "differs") || !w.hasNoCopiers() {
			t.Errorf("%+v: sampled is %v, the part wasn't found, or a copier is left: %v", c, sampled, err)
		}
		w.shell(`rm $0 $1`, from, to)
	}
}

// TestSendVolumeSkipsHoles would take hours if holes counted against the bandwidth. They are not hashed either.
func TestSendVolumeSkipsHoles(t *testing.T) {
	tier.Of(t, tier.All)
	w := newWay(t, shared.Get(t), "kvm1", "kvm2")
	req, from, to := w.prepareSend()
	w.shell(`truncate -s 0 $0 $1; truncate -s 64G $0
		for at in 1 9000 60000; do dd if=/dev/urandom of=$0 bs=1M seek=$at count=1 conv=notrunc; done`, from, to)
	req.BandwidthMiBps = 1
	must(t, w.source.SendVolume(t.Context(), uuid.NewString(), req, func(now hypervisor.SendProgress) {
		if now.Comparing && now.Total > 4<<20 || now.Sampling {
			t.Errorf("the comparison of 3 MiB is %+v", now)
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
