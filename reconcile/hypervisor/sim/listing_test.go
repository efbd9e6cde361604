package sim

import (
	"fmt"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim/listing"
)

// checkListings compares all listings with new ones, and leaves them kept, so that the next change has to drop them.
func checkListings(rt *rapid.T, w *World) {
	anyOrder := cmpopts.SortSlices(func(a, b hypervisor.Network) bool { return fmt.Sprint(a) < fmt.Sprint(b) })
	w.mu.Lock()
	defer w.mu.Unlock()
	for range listing.KeepAfter + 1 {
		for _, h := range w.hosts {
			kept := h.listed.Get(h.describeDomains, listing.PackDomains)
			if diff := cmp.Diff(h.describeDomains(), kept); diff != "" {
				rt.Fatalf("domains of %s (-fresh +kept):\n%s", h.name, diff)
			}
			clear(kept) // It belongs to the caller.
			used := h.used.Get(h.usedNetworks, func([]hypervisor.Network) {})
			if diff := cmp.Diff(h.usedNetworks(), used, anyOrder); diff != "" {
				rt.Fatalf("networks of %s (-fresh +kept):\n%s", h.name, diff)
			}
			for _, pools := range []map[string]*pool{h.pools, w.shared} {
				for _, p := range pools {
					if diff := cmp.Diff(p.describeVolumes(), p.list()); diff != "" {
						rt.Fatalf("volumes of %s on %s (-fresh +kept):\n%s", p.path, h.name, diff)
					}
				}
			}
		}
	}
}
