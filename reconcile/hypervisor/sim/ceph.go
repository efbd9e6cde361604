package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

var (
	// errCephTimeout is how libvirt's storage driver gives up, after Options.CephWait.
	errCephTimeout = &hypervisor.PoolError{Fault: hypervisor.PoolCephSilent, Err: errors.New("connection timed out")}
	// errAwaitsCeph parks a call until Ceph answers, because QEMU never gives up. The call must have changed nothing.
	errAwaitsCeph = fmt.Errorf("%w: QEMU waits for Ceph", hypervisor.ErrState)
)

// timeoutOf returns the error of a call that Ceph hasn't answered. The outcome of a change is unknown then.
func timeoutOf(method string, err error) error {
	if method == "CreateVolume" || method == "DeleteVolume" || method == "ResizeVolume" {
		return &hypervisor.PoolError{Fault: errCephTimeout.Fault, Err: hypervisor.ErrUnknown}
	}
	return err
}

// SetCephHung sets whether a Ceph pool hangs. Its guests stand still, and their hosts answer.
func (w *World) SetCephHung(at string, hung bool) {
	w.transact(func(t *txn) {
		p := w.sharedPool(at)
		p.Hung = hung
		t.logPool(p)
		t.resumeCephClients()
	})
}

// SetCephCut sets whether a host is cut off from Ceph. Its guests stand still, and write again when it is back.
func (w *World) SetCephCut(name string, cut bool) {
	w.transact(func(t *txn) {
		w.host(name).CephCut = cut
		t.logHost(w.host(name))
		t.resumeCephClients()
	})
}

// reachCeph returns why a host can't read or write a Ceph pool now.
func (w *World) reachCeph(h *host, p *pool) error {
	if p.Hung || h.CephCut {
		return errCephTimeout
	}
	if h.Blocked {
		return fmt.Errorf("%w: Ceph has %s on its blocklist", hypervisor.ErrRefused, h.name)
	}
	return nil
}

func isInCeph(disk string) bool { return hypervisor.TypeOf(disk) == spec.PoolRBD }

// isShutOut reports whether a guest is active, but can write nothing because its host is on the blocklist.
func (h *host) isShutOut(uuid string) bool {
	return h.Blocked && h.domains[uuid].Power.Active() && !holdsLease(h.domains[uuid])
}

// writerOf returns the guest that has a volume open, unless Ceph has shut that out.
func (w *World) writerOf(f file) (lockOwner, bool) {
	if writer, ok := w.guests.locks[f.lock()]; ok && (f.Type != spec.PoolRBD || !w.host(writer.host).Blocked) {
		return writer, true
	}
	return lockOwner{}, false
}

// isCutOff reports whether a disk lies in a Ceph pool that a host can't read or write now.
func (w *World) isCutOff(h *host, disk string) bool {
	return isInCeph(disk) && w.reachCeph(h, w.sharedPool(path.Dir(disk))) != nil
}

// connectDisks returns why a QEMU on a host can't open those disks that lie in Ceph.
func (w *World) connectDisks(h *host, disks ...string) error {
	for _, disk := range disks {
		if !isInCeph(disk) {
			continue
		}
		if err := w.reachCeph(h, w.sharedPool(path.Dir(disk))); errors.Is(err, errCephTimeout) {
			return errAwaitsCeph
		} else if err != nil {
			return err
		}
	}
	return nil
}

// requireSecret refuses a disk in Ceph at a migration's destination that EnsurePool hasn't prepared. All other calls
// bring the secret along.
func (h *host) requireSecret(disk string) error {
	if isInCeph(disk) && !slices.Contains(h.Secrets, path.Dir(disk)) {
		return fmt.Errorf("%w: %s has no secret for %s", hypervisor.ErrRefused, h.name, disk)
	}
	return nil
}

// resumeCephClients lets the guests and calls go on that reach Ceph again. A guest whose disk was given to another
// meanwhile sends its pending writes all the same.
func (t *txn) resumeCephClients() {
	for _, h := range t.w.sortedHosts() {
		for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
			if h.domains[uuid].requireGuest() == nil {
				t.resumeWrites(h, h.domains[uuid].currentDef())
			}
		}
		parked := h.parked
		h.parked = nil
		for _, run := range parked {
			run(t)
		}
	}
}

func (t *txn) resumeWrites(h *host, def *hypervisor.Definition) {
	for _, at := range writableDisks(def) {
		f := t.w.findFile(h, at)
		if f.volume == nil || f.Type != spec.PoolRBD || t.w.isCutOff(h, at) {
			continue
		}
		if has := t.w.guests.locks[f.lock()]; has != (lockOwner{h.name, def.UUID}) {
			t.addViolation(Violation{Kind: SecondWriter, UUID: def.UUID, Hosts: []string{has.host, h.name}, Path: at})
			t.overwrite(f, f.layer().With(Garbage))
		}
	}
}

// logIn asks for the login of a Ceph pool. A target without logins, as in tests, is let in.
func (c *conn) logIn(ctx context.Context, want hypervisor.Pool) error {
	if want.Type() != spec.PoolRBD || c.logins == nil {
		return nil
	}
	_, err := c.logins(ctx, want.Path)
	return err
}

// defineSecret gives a host the secret of a Ceph pool, unless it has that. login is the result of logIn.
func (t *txn) defineSecret(h *host, want hypervisor.Pool, login error) error {
	if want.Type() != spec.PoolRBD || slices.Contains(h.Secrets, want.Path) {
		return nil
	}
	if login == nil {
		h.Secrets = append(h.Secrets, want.Path)
		t.logHost(h)
	}
	return login
}

// cloneFrom makes a new volume a clone, with the size of its parent.
func (v *volume) cloneFrom(p *pool, parent file) error {
	if v.Type != spec.PoolRBD || parent.pool != p {
		return fmt.Errorf("%w: a clone needs a parent in its own Ceph pool", hypervisor.ErrRefused)
	}
	if hypervisor.IsCloneParent(parent.name) { // Any other is copied.
		v.Parent = parent.name
	}
	v.Bytes, v.Incomplete = parent.Bytes, parent.Incomplete
	v.Data, v.Content, v.Size = parent.Data, parent.Content, parent.Size
	return nil
}
