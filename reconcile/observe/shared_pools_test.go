package observe_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// scanCounter is a simulated host that counts the scans of its pools.
type scanCounter struct {
	hypervisor.Host
	observe.PoolConfirmer
	scans *atomic.Int32
}

func (h scanCounter) PeekPool(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	h.scans.Add(1)
	return observe.PeekPool(ctx, h.Host, pool)
}

func TestOneHostScansASharedPool(t *testing.T) {
	w, ctx, pool := sim.New(sim.Options{}), t.Context(), hypervisor.Pool{Path: "/srv/a", Shared: true}
	ob := newObserver(w, 10)
	open, scans := ob.Open, new(atomic.Int32)
	ob.Pools = ob.Pools[1:2]
	ob.Open = func(ctx context.Context, block *spec.Host) (hypervisor.Host, error) {
		h, err := open(ctx, block)
		return scanCounter{h, h.(observe.PoolConfirmer), scans}, err
	}
	first, _ := ob.Observe(ctx, time.Now())
	ob.Recorded = func(a spec.Address) *state.Inventory { return &first.Hosts[a].Inventory }
	ob.Disks = func(spec.Address, spec.Pool) map[string]bool { return map[string]bool{"disk": true} }
	h, _ := open(ctx, ob.Hosts[0])
	if _, err := h.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: "disk", Format: "raw", Bytes: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	for _, unmounted := range []bool{false, true} {
		w.SetPoolUnmounted("h0", pool.Path, unmounted)
		scans.Store(0)
		seen, _ := ob.Observe(ctx, time.Now())
		if _, listed := seen.Written["/srv/a/disk"]; !listed || scans.Load() > 2 || scans.Load() > 1 && !unmounted {
			t.Errorf("unmounted %t: %d scans have found %v", unmounted, scans.Load(), seen.Written)
		}
		for address, o := range seen.Hosts {
			hasRoom := len(o.Inventory.Pools) == 1 && o.Inventory.Pools[0].AvailableMiB > 0
			if hasRoom == (unmounted && address == "host.h0") {
				t.Errorf("unmounted %t: %s has %+v", unmounted, address, o.Inventory.Pools)
			}
		}
	}

	w.SetPoolUnmounted("h0", pool.Path, false)
	ob.Open = func(ctx context.Context, block *spec.Host) (hypervisor.Host, error) {
		h, err := open(ctx, block)
		if block.Address == "host.h5" {
			h = otherExport{h}
		}
		return h, err
	}
	if seen, _ := ob.Observe(ctx, time.Now()); len(seen.Written) != 1 {
		t.Errorf("the host with another export speaks for all: %v", seen.Written)
	}
}

// otherExport is a host that has mounted an empty export of the same size.
type otherExport struct{ hypervisor.Host }

func (otherExport) SelectVolumes(context.Context, hypervisor.Pool, hypervisor.Selection) ([]hypervisor.Volume, error) {
	return nil, nil
}
