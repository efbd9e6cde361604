package sim

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

var _ hypervisor.Blocklist = (*World)(nil)

// cephAddress is the address at which Ceph sees a host. It is from the range for documentation.
func (h *host) cephAddress() string {
	sum := fnv.New64a()
	sum.Write([]byte(h.name))
	return netip.AddrFrom16([16]byte(sum.Sum([]byte{0x20, 0x01, 0x0d, 0xb8, 0, 0, 0, 0}))).String()
}

// ListClients implements hypervisor.Blocklist. The lock of a guest that has died is forgotten, which tells the least.
func (w *World) ListClients(
	_ context.Context, _ hypervisor.CephLogin, volume string,
) (clients hypervisor.CephClients, err error) {
	err = w.askCeph(func(*txn) error {
		v := w.sharedPool(path.Dir(volume)).volumes[path.Base(volume)]
		if v == nil {
			return fmt.Errorf("%s: %w", volume, hypervisor.ErrNotFound)
		}
		for _, h := range w.sortedHosts() {
			for _, d := range h.domains {
				if d.Power.Active() && d.diskIndex(volume) >= 0 && !w.isCutOff(h, volume) {
					clients.Watchers = append(clients.Watchers, h.cephAddress())
				}
			}
		}
		if writer, ok := w.guests.locks[diskLock{"", volume}]; ok && v.Data != nil {
			clients.Lockers = []string{w.host(writer.host).cephAddress()}
		}
		return nil
	})
	return clients, err
}

// Block implements hypervisor.Blocklist. All simulated Ceph pools belong to one cluster.
func (w *World) Block(ctx context.Context, _ hypervisor.CephLogin, address string) error {
	return w.setBlocked(ctx, address, true)
}

// Unblock implements hypervisor.Blocklist.
func (w *World) Unblock(ctx context.Context, _ hypervisor.CephLogin, address string) error {
	return w.setBlocked(ctx, address, false)
}

// CheckAccess implements hypervisor.Blocklist.
func (w *World) CheckAccess(context.Context, hypervisor.CephLogin) error {
	return w.askCeph(func(*txn) error { return nil })
}

// setBlocked matches faults as method "Blocklist". Every kind but Lose makes the command fail without effect.
func (w *World) setBlocked(ctx context.Context, address string, blocked bool) error {
	return w.askCeph(func(t *txn) error {
		f := w.triggerFault(func(f Fault) bool { return f.Method == "Blocklist" })
		if ctx.Err() != nil || f.Kind != "" && f.Kind != Lose {
			return errCephTimeout
		}
		for _, h := range w.hosts {
			if h.cephAddress() == address {
				h.Blocked = blocked
				t.logHost(h)
				for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
					t.noteDomain(h, uuid)
				}
			}
		}
		if t.resumeCephClients(); f.Kind == Lose {
			return errCephTimeout
		}
		return nil
	})
}

// askCeph runs a command of the controller's own, unless Ceph hangs.
func (w *World) askCeph(command func(*txn) error) (err error) {
	w.transact(func(t *txn) {
		for _, p := range w.shared {
			if p.Hung {
				err = errCephTimeout
				return
			}
		}
		err = command(t)
	})
	return err
}
