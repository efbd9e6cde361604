package sim

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Reinstall gives a host a new operating system. It loses its claim, domains, keys and TPMs, and keeps its files.
func (w *World) Reinstall(name string) {
	w.transactAs(Cause{IsDisaster: true}, func(t *txn) {
		h := w.host(name)
		t.setCondition(h, Down)
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			h.removeDomain(uuid)
			h.setFilters(t, uuid, nil)
			t.logDomain(h, uuid)
		}
		h.Claim, h.Secrets, h.TPMs = nil, nil, nil
		h.Credentials, h.SiteAuthority = hypervisor.Credentials{}, ""
		t.setCondition(h, Up)
		t.logHost(h)
	})
}

// Wipe reboots a host with nothing in its local pools.
func (w *World) Wipe(name string) {
	w.transactAs(Cause{IsDisaster: true}, func(t *txn) {
		h := w.host(name)
		t.setCondition(h, Down)
		for _, at := range slices.Sorted(maps.Keys(h.pools)) {
			p := h.pools[at]
			for _, file := range slices.Sorted(maps.Keys(p.volumes)) {
				delete(p.volumes, file)
				t.logVolume(p, file)
			}
			p.recountUsed()
			t.setMade(p, false)
		}
		t.setCondition(h, Up)
		t.logHost(h)
	})
}

// ReplaceBoard gives a host another UUID.
func (w *World) ReplaceBoard(name string) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.Board = hostUUID(name + "/" + h.Board)
		t.logHost(h)
	})
}
