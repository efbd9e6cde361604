package sim

import (
	"maps"
	"slices"
)

// startWithHost starts the domains that have autostart, as libvirt does once after a boot. One that fails stays off.
// No call has caused that, so it counts as done on the host itself.
func (h *host) startWithHost(t *txn) {
	for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
		if d := h.domains[uuid]; d.Autostart && h.start(t, uuid, d) == nil {
			t.logDomain(h, uuid)
		}
	}
}

// RemoveAutostart takes the autostart from all domains of a host, even if it is down, as an operator does who deletes
// the links in /etc/libvirt/qemu/autostart.
func (w *World) RemoveAutostart(name string) {
	w.transact(func(t *txn) {
		h := w.host(name)
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			if d := h.domains[uuid]; d.Autostart {
				d.Autostart = false
				t.logDomain(h, uuid)
			}
		}
	})
}
