package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

// CheckStart only requires the domain, because a simulated host has every device.
func (c *conn) CheckStart(ctx context.Context, uuid string) error {
	_, err := call(ctx, c, "CheckStart", func(*txn) (*domain, error) { return c.host.findDomain(uuid) })
	return err
}

// IsLocked implements hypervisor.LockProber.
func (c *conn) IsLocked(ctx context.Context, path string) (bool, error) {
	return call(ctx, c, "IsLocked", func(t *txn) (bool, error) {
		f := t.w.findFile(c.host, path)
		if f.volume == nil {
			return false, fmt.Errorf("%w: no file %s", hypervisor.ErrRefused, path)
		}
		owner, isLocked := t.w.guests.locks[f.lock()]
		if d := c.host.domains[owner.uuid]; d != nil && d.IsHidden {
			return false, nil
		}
		return isLocked, nil
	})
}

// hideOpenFiles notes which guests run on files in a directory over which a share is being mounted.
func (h *host) hideOpenFiles(t *txn, dir string) {
	isInside := func(disk hypervisor.Disk) bool { return strings.HasPrefix(disk.Path, dir+"/") }
	for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
		if d := h.domains[uuid]; d.Power.Active() && slices.ContainsFunc(d.currentDef().Disks, isInside) {
			d.IsHidden = true
			t.logDomain(h, uuid)
		}
	}
}
