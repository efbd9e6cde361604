package observe_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// cephClient is a host whose cluster has 300 GiB, of which the pool takes 60 and others 30. It allows no scan.
type cephClient struct {
	hypervisor.Host
	observe.PoolConfirmer
	t     *testing.T
	peeks *atomic.Int32
	fault error
}

func (h cephClient) PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error) {
	h.peeks.Add(1)
	return hypervisor.PoolInfo{Capacity: 300 << 30, Available: 210 << 30, Allocated: 60 << 30}, h.fault
}

func (h cephClient) PeekVolumes(_ context.Context, _ hypervisor.Pool, opens hypervisor.Selection) ([]hypervisor.Volume, error) {
	if opens("disk") {
		h.t.Error("a disk is opened")
	}
	return nil, nil // Another host has made it.
}

func (h cephClient) SelectVolumes(context.Context, hypervisor.Pool, hypervisor.Selection) ([]hypervisor.Volume, error) {
	h.t.Error("the pool is scanned")
	return nil, nil
}

func TestOneHostMeasuresCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := sim.New(sim.Options{CephWait: time.Hour})
		ob, peeks := newObserver(w, 500), new(atomic.Int32)
		ob.Pools = []spec.Pool{{Path: "rbd:vms", Shared: true, Ceph: &spec.Ceph{}}}
		ob.Disks = func(spec.Address, spec.Pool) map[string]bool { return map[string]bool{"disk": true} }
		var fault error
		open := ob.Open
		ob.Open = func(ctx context.Context, block *spec.Host) (hypervisor.Host, error) {
			h, err := open(ctx, block)
			return cephClient{h, h.(observe.PoolConfirmer), t, peeks, fault}, err
		}
		for promised, written := range map[int64]int64{5 << 10: 5 << 10, 50 << 10: 20 << 10} {
			ob.Promised = func(state.Pool) int64 { return promised }
			seen, _ := ob.Observe(t.Context(), time.Now())
			want := state.PoolInventory{
				Path: "rbd:vms", CapacityMiB: 100 << 10, AvailableMiB: 70 << 10, WrittenMiB: written, OtherMiB: 30<<10 - written,
			}
			got, n := seen.Hosts["host.h499"].Inventory.Pools[0], peeks.Swap(0)
			if got != want || n != 1 || len(seen.Gone)+len(seen.Listed) > 0 {
				t.Errorf("%d hosts have found %+v, and %v gone; want %+v", n, got, seen.Gone, want)
			}
		}
		fault = &hypervisor.PoolError{Fault: hypervisor.PoolCephLogin}
		for _, want := range []hypervisor.PoolFault{hypervisor.PoolCephLogin, hypervisor.PoolCephSilent} {
			w.SetCephHung("rbd:vms", want == hypervisor.PoolCephSilent)
			began := time.Now()
			seen, _ := ob.Observe(t.Context(), began)
			for address, o := range seen.Hosts {
				if p := o.PoolProblem("rbd:vms"); !o.Reachable || p == nil || p.Why != string(want) {
					t.Fatalf("%s: want %q, got %+v", address, want, o)
				}
			}
			if n := peeks.Swap(0); n > 3 || time.Since(began) > time.Minute {
				t.Errorf("%s: %d hosts were asked in %s of virtual time", want, n, time.Since(began))
			}
		}
	})
}
