package sim

import (
	"context"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetFailingBoots makes the next n boots on a host end in guests that run and never get ready. With 0, the guests
// there get ready after all.
func (w *World) SetFailingBoots(name string, n int) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.FailingBoots = n
		t.logHost(h)
		for _, id := range slices.Sorted(maps.Keys(h.domains)) {
			if d := h.domains[id]; n == 0 && d.Unready {
				d.Unready = false
				t.logDomain(h, id)
			}
		}
	})
}

// beginBoot decides whether a guest that starts gets ready.
func (t *txn) beginBoot(h *host, d *domain) {
	d.Unready = h.FailingBoots > 0
	if d.Unready {
		h.FailingBoots--
		t.logHost(h)
	}
}

// ProbeGuest implements hypervisor.Guests. A simulated guest passes every check once it has booted, and nothing
// connects to its address.
func (c *conn) ProbeGuest(ctx context.Context, uuid string, _ hypervisor.Probe) (string, error) {
	return call(ctx, c, "ProbeGuest", func(t *txn) (string, error) {
		d, err := c.host.findDomain(uuid)
		if err == nil && (d.Power != hypervisor.PowerRunning || d.Unready || t.now.Before(d.BootedAt)) {
			return "the simulated guest doesn't answer", nil
		}
		return "", err
	})
}

// ConsoleLogSize implements hypervisor.Guests. A simulated log holds only the last boot.
func (c *conn) ConsoleLogSize(ctx context.Context, uuid string) (int64, error) {
	return call(ctx, c, "ConsoleLogSize", func(*txn) (int64, error) {
		_, err := c.host.findDomain(uuid)
		return 0, err
	})
}
