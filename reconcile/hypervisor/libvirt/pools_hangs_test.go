package libvirt

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	procPoolCreateXML = 76
	procPoolRefresh   = 83
	procVolumeDelete  = 94
)

var nasRef, localRef = ownPoolRef("/nas"), ownPoolRef("/local")

// fakeNAS makes the calls for /nas wait until back is closed.
type fakeNAS struct {
	back          chan struct{}
	waiting       atomic.Int32
	hasProbe      atomic.Bool
	isListLocked  bool
	answersProbes bool
}

func (n *fakeNAS) serve(f *fakeLibvirtd, h *host) {
	n.back = make(chan struct{})
	h.rememberPool("/nas", nasRef)
	h.rememberPool("/local", localRef)
	wait := func() {
		n.waiting.Add(1)
		<-n.back
		n.waiting.Add(-1)
	}
	for _, proc := range []uint32{procPoolRefresh, procVolumeDelete} {
		f.handle(proc, func(c *fakeClient, call packet) {
			if bytes.Contains(call.payload, []byte(nasRef.Name)) {
				wait()
			}
			c.reply(call, nil)
		})
	}
	f.handle(procPoolCreateXML, func(c *fakeClient, call packet) {
		code := golibvirt.ErrSystemError
		switch {
		case n.isListLocked:
			wait()
		case n.answersProbes || !bytes.Contains(call.payload, []byte("/nas/")):
		case n.hasProbe.Swap(true):
			code = golibvirt.ErrOperationFailed
		default:
			wait()
			n.hasProbe.Store(false)
		}
		c.fail(call, uint32(code), "no pool")
	})
}

func faultOf(err error) hypervisor.PoolFault {
	if refusal, ok := errors.AsType[*hypervisor.PoolError](err); ok {
		return refusal.Fault
	}
	return ""
}

func TestHungPoolHoldsUpFewCalls(t *testing.T) {
	for _, c := range []struct {
		nas    *fakeNAS
		fault  hypervisor.PoolFault
		within time.Duration
	}{
		{&fakeNAS{}, hypervisor.PoolHung, 15 * time.Second},
		{&fakeNAS{isListLocked: true}, hypervisor.PoolDriverHung, 15 * time.Second},
		{&fakeNAS{answersProbes: true}, hypervisor.PoolSlow, 3 * time.Minute},
	} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			c.nas.serve(f, h)
			ctx, began := hypervisor.Impatiently(t.Context()), time.Now()
			var callers sync.WaitGroup
			for range 3 * callSlots {
				callers.Go(func() {
					if err := h.scanPool(ctx, nasRef); faultOf(err) != c.fault || time.Since(began) > c.within {
						t.Errorf("after %s: %v, want %q", time.Since(began), err, c.fault)
					}
				})
			}
			callers.Wait()
			for range 8 {
				time.Sleep(20 * time.Minute) // virtual
				began = time.Now()
				_, searchErr := h.searchPool(ctx, "/elsewhere")
				hungErr, localErr := h.scanPool(ctx, nasRef), h.scanPool(ctx, localRef)
				if faultOf(hungErr) != c.fault || faultOf(searchErr) == "" || localErr != nil || time.Since(began) > 0 {
					t.Errorf("%s: after %s: %v; %v; %v", c.fault, time.Since(began), hungErr, searchErr, localErr)
				}
			}
			if n := c.nas.waiting.Load(); n > callSlots+1 {
				t.Errorf("%s: %d calls wait", c.fault, n)
			}
			close(c.nas.back)
			time.Sleep(time.Second) // virtual
			if err := h.scanPool(ctx, nasRef); err != nil {
				t.Errorf("%s: afterwards: %v", c.fault, err)
			}
		})
	}
}

func TestSlowScanIsNoHang(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		nas := fakeNAS{answersProbes: true}
		nas.serve(f, h)
		time.AfterFunc(170*time.Second, func() { close(nas.back) })
		if err := h.scanPool(t.Context(), nasRef); err != nil {
			t.Error(err)
		}
	})
}

func TestLockedListEndsNoScanButKeepsGuestsFromStarting(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		nas := fakeNAS{isListLocked: true}
		nas.serve(f, h)
		time.AfterFunc(30*time.Second, func() {
			defer close(nas.back)
			if err := h.refreshPool(t.Context(), nasRef); faultOf(err) != hypervisor.PoolDriverHung {
				t.Errorf("a later scan: %v", err)
			}
			if hung := h.hangs.hungFolders(); !slices.Equal(hung, []string{"/nas"}) {
				t.Errorf("starts are refused in %q", hung)
			}
		})
		if err := h.refreshPool(t.Context(), nasRef); err != nil {
			t.Error(err)
		}
	})
}

func TestSlowDeleteIsNoHang(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		var nas fakeNAS
		nas.serve(f, h)
		time.AfterFunc(50*time.Second, func() { close(nas.back) })
		if err := h.deleteVolumeRef(t.Context(), volumeRef(nasRef, "disk")); err != nil {
			t.Error(err)
		}
	})
}

func TestStorageLeavesASlotForOtherCalls(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		nas := fakeNAS{answersProbes: true}
		nas.serve(f, h)
		var scans sync.WaitGroup
		for range 2 * callSlots {
			scans.Go(func() { _ = h.scanPool(t.Context(), nasRef) })
		}
		time.Sleep(time.Second) // virtual
		began := time.Now()
		if err := h.do(t.Context(), ping); err != nil || time.Since(began) > 0 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		close(nas.back)
		scans.Wait()
	})
}

func TestChangeInHungPoolIsInDoubtOnlyIfSent(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		var nas fakeNAS
		nas.serve(f, h)
		defer close(nas.back)
		for _, want := range []error{hypervisor.ErrUnknown, hypervisor.ErrRefused} {
			err := h.failChange("delete", h.deleteVolumeRef(t.Context(), volumeRef(nasRef, "disk")))
			if !errors.Is(err, want) || errors.Is(err, hypervisor.ErrUnknown) == errors.Is(err, hypervisor.ErrRefused) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func TestSilentHostIsNoHungPool(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		new(fakeNAS).serve(f, h)
		if err := h.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		f.set(func() { f.silent = true })
		h.ProbePools(t.Context(), []hypervisor.Pool{{Path: "/nas", Shared: true}})
		if err := h.failRead("scan", h.scanPool(t.Context(), nasRef)); !errors.Is(err, hypervisor.ErrUnreachable) {
			t.Error(err)
		}
	})
}

func TestCommandsShareOneProbe(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, server *host) {
		var nas fakeNAS
		nas.serve(f, server)
		probeAndScan := func(h *host) error {
			h.rememberPool("/nas", nasRef)
			h.ProbePools(t.Context(), []hypervisor.Pool{{Path: "/local"}, {Path: "/nas", Shared: true}})
			return h.scanPool(t.Context(), nasRef)
		}
		for range 30 {
			command := openFake(t, f, Options{})
			if err := probeAndScan(command); faultOf(err) != hypervisor.PoolHung {
				t.Error(err)
			}
			command.Close()
		}
		for range 3 {
			if err := probeAndScan(server); faultOf(err) != hypervisor.PoolHung {
				t.Error(err)
			}
			f.hangUp()
			time.Sleep(time.Hour) // virtual
		}
		if n := nas.waiting.Load(); n != 1 {
			t.Errorf("%d calls wait", n)
		}
		close(nas.back)
		time.Sleep(2 * rivalInterval) // virtual
		if err := probeAndScan(server); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}
