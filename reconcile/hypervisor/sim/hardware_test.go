package sim

import (
	"errors"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

func TestPagesAndDevicesServeOneGuest(t *testing.T) {
	for name, a := range map[string]*hardware.Assignment{
		"device": {Devices: []hardware.Device{{Address: "0000:01:00.0"}}},
		"pages": {
			Needs: hardware.Needs{Cells: []hardware.GuestCell{{VCPUs: []int{0}, MemoryMiB: 64}}},
			Cells: []hardware.AssignedCell{{Shared: []int{0}, HugePageKiB: 2048}},
		},
	} {
		h, err := New(Options{}).Open(t.Context(), hypervisor.Target{
			URI: "sim://a", Shape: hardware.Shape{Pages2M: 63}, Devices: []hardware.DeviceSpec{{Address: "0000:01:00.0"}},
		})
		must(t, err)
		for _, id := range []string{"first", "second"} {
			must(t, h.DefineDomain(t.Context(), hypervisor.Definition{
				UUID: id, Name: id, VCPUs: 1, MemoryMiB: 64, Pinning: hypervisor.Pinning{Assignment: a},
			}))
		}
		must(t, h.StartDomain(t.Context(), "first"))
		if err := h.StartDomain(t.Context(), "second"); !errors.Is(err, hypervisor.ErrRefused) {
			t.Errorf("%s in use: got %v", name, err)
		}
		must(t, h.DestroyDomain(t.Context(), "first"))
		must(t, h.StartDomain(t.Context(), "second"))
	}
}
