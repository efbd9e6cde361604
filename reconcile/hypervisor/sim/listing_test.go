package sim

import (
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// checkListings compares all listings with new ones, and leaves them kept, so that the next change has to drop them.
func checkListings(rt *rapid.T, w *World) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range keepListingAfter + 1 {
		for _, h := range w.hosts {
			kept := h.listed.get(h.describeDomains, packDomains)
			if diff := cmp.Diff(h.describeDomains(), kept); diff != "" {
				rt.Fatalf("domains of %s (-fresh +kept):\n%s", h.name, diff)
			}
			clear(kept) // It belongs to the caller.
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
