package sim

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The simulated host refuses the calls for storage that hangs at once, as the real driver does once it has found the
// hang. Calls that are under way aren't interrupted.

var errStorageHung = &hypervisor.PoolError{
	Fault: hypervisor.PoolDriverHung, Err: errors.New("its list of pools is locked"),
}

// readsThroughPools are the calls without a pool for which libvirt needs its storage driver.
var readsThroughPools = []string{
	"ConsoleLog", "ConsoleLogSize", "StatFiles", "StartMark", "MarkBoot", "IsBootMarked", "ReadTPM", "ReadVariables",
	"FenceVariables", "ReadCredentials", "WriteCredentials", "DeleteCredentials",
}

// SetPoolHung sets whether the storage of a directory pool hangs on a host, as a hard NFS mount does without its
// server. Guests with a disk there can't start.
func (w *World) SetPoolHung(name, at string, hung bool) {
	w.transact(func(t *txn) {
		h := w.host(name)
		h.HungPools = slices.DeleteFunc(slices.Clone(h.HungPools), func(dir string) bool { return dir == path.Clean(at) })
		if hung {
			h.HungPools = append(h.HungPools, path.Clean(at))
		}
		t.logHost(h)
	})
}

// SetStorageHung sets whether libvirt's whole storage driver hangs on a host. Guests don't notice that.
func (w *World) SetStorageHung(name string, hung bool) {
	w.transact(func(t *txn) {
		w.host(name).StorageHung = hung
		t.logHost(w.host(name))
	})
}

// reachPool returns why libvirt can't get at the pool with a path.
func (h *host) reachPool(at string) error {
	if h.StorageHung {
		return errStorageHung
	}
	return h.reachFolder(at)
}

func (h *host) reachFolder(dir string) error {
	for _, hung := range h.HungPools {
		if dir == hung || strings.HasPrefix(dir, hung+"/") {
			return &hypervisor.PoolError{Fault: hypervisor.PoolHung, Err: fmt.Errorf("libvirt waits for %s", hung)}
		}
	}
	return nil
}

// reachDisks returns why a guest's start would hang.
func (h *host) reachDisks(def *hypervisor.Definition) error {
	for _, disk := range def.Disks {
		if err := h.reachFolder(path.Dir(disk.Path)); err != nil {
			return err
		}
	}
	return nil
}
