package disk

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func TestLateCallDoesNotCompleteALaterRefill(t *testing.T) {
	withSimHosts(t, func(t *testing.T, w *sim.World, h, _ hypervisor.Host, _ *int) {
		ctx, file := t.Context(), fetchSimulated(t)
		s := newSlot(h, local, file.Digest, file.Format, 0)
		refill := func(want slotState) {
			t.Helper()
			err := s.refill(ctx, file, nil)
			// This is the last call of a first refill, which has found no marker. It is refused if it would shrink one.
			_ = h.ResizeVolume(ctx, local, s.marker, markerCycle+markerComplete)
			if got, _, _ := s.observe(ctx); got != want {
				t.Errorf("the slot is in the state %d, want %d: %v", got, want, err)
			}
		}
		if _, err := h.EnsurePool(ctx, local); err != nil {
			t.Fatal(err)
		}
		if err := s.createMarker(ctx, markerRefilling); err != nil {
			t.Fatal(err)
		}
		w.Inject(sim.Fault{Kind: sim.Fail, Method: "UploadVolume", Times: 1})
		refill(slotRefilling)
		refill(slotComplete)
	})
}
