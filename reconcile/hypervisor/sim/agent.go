package sim

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// thawPatience is how long a thaw is repeated while the host doesn't answer, as in the libvirt driver.
const thawPatience = 10 * time.Minute

// quiesce keeps a running guest's file systems frozen for Options.Freeze, and reports whether it did. If ctx ends
// meanwhile, the guest stays frozen until EndCopy, as when a controller dies. Faults match the thaw as method "Thaw".
func (c *conn) quiesce(ctx context.Context, uuid string) (bool, error) {
	if c.world.opts.Freeze <= 0 {
		return false, nil
	}
	frozen, err := call(ctx, c.withoutFaults(), "Freeze", func(t *txn) (bool, error) {
		d := c.host.domains[uuid]
		if d == nil || d.Power != hypervisor.PowerRunning || d.Quiesced {
			return false, nil
		}
		t.letWrite(c.host, uuid)
		d.Quiesced = true
		t.logDomain(c.host, uuid)
		return true, nil
	})
	if err != nil || !frozen {
		return false, err
	}
	deadline := time.Now().Add(thawPatience)
	for wait := c.world.scaled(c.world.opts.Freeze); ; wait = time.Second {
		if err := c.sleep(ctx, "Thaw", nil, wait); err != nil {
			return false, err
		}
		thawed, err := call(ctx, c, "Thaw", func(t *txn) (bool, error) { return t.thaw(c.host, uuid), nil })
		if !errors.Is(err, hypervisor.ErrUnknown) && !errors.Is(err, hypervisor.ErrUnreachable) ||
			time.Now().After(deadline) {
			return thawed, err
		}
	}
}

// thaw thaws a guest's file systems, and reports whether they were frozen.
func (t *txn) thaw(h *host, uuid string) bool {
	d := h.domains[uuid]
	if d == nil || !d.Quiesced {
		return false
	}
	d.Quiesced = false
	t.logDomain(h, uuid)
	return true
}
