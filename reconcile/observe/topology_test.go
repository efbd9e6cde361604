package observe_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// TestForeignHardware gives a CPU, huge pages and a device to a domain of ours, and others to a foreign one.
func TestForeignHardware(t *testing.T) {
	w := sim.New(sim.Options{})
	devices := []hardware.DeviceSpec{{Address: "0000:01:00.0"}, {Address: "0000:02:00.0"}, {Address: "0000:03:00.0"}}
	h, err := w.Open(t.Context(), hypervisor.Target{
		URI: "sim://h0", VCPUs: 2, Shape: hardware.Shape{Cells: 2, Pages2M: 100}, Devices: devices,
	})
	for i, cluster := range []string{ours, theirs} {
		one := hardware.CPUSet{0}
		err = errors.Join(err, h.DefineDomain(t.Context(), hypervisor.Definition{
			UUID: cluster, Name: cluster, VCPUs: 1, MemoryMiB: 64, Stamp: hypervisor.Stamp{Cluster: cluster},
			Pinning: hypervisor.Pinning{Assignment: &hardware.Assignment{
				Needs:   hardware.Needs{Cells: []hardware.GuestCell{{VCPUs: one, Dedicated: one, MemoryMiB: 64}}},
				Cells:   []hardware.AssignedCell{{HostCell: i, Pins: []int{i}, HugePageKiB: 2048}},
				Devices: []hardware.Device{{Address: devices[i].Address}},
			}},
		}))
	}
	if err != nil {
		t.Fatal(err)
	}
	ob := newObserver(w, 1)
	ob.Open = func(context.Context, *spec.Host) (hypervisor.Host, error) { return h, nil }
	ob.Topology, ob.Hosts[0].Hardware = true, hardware.Config{DedicatedSet: []int{0, 1}, DeviceSpecs: devices[:2]}
	for range 2 { // The first observation must not change what the driver has cached.
		seen, err := ob.Observe(t.Context(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		inv := seen.Hosts["host.h0"].Inventory
		if got := inv.Topology; got.ForeignCPUs.String() != "1" || inv.Foreign != (state.Usage{Instances: 1}) ||
			got.Cells[0].Pages[1].Foreign != 0 || got.Cells[1].Pages[1].Foreign != 32 ||
			len(got.Devices) != 2 || got.Devices[0].Foreign || !got.Devices[1].Foreign {
			t.Errorf("topology %+v, foreign usage %+v", got, inv.Foreign)
		}
	}
}
