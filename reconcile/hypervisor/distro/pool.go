package distro

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MendPool returns the cure for a fault of the pool in dir.
func (h Host) MendPool(dir string, fault hypervisor.PoolFault) string {
	dir = Quote(dir)
	switch fault {
	case hypervisor.PoolReadOnly:
		return `unless dmesg shows disk errors: mount -o remount,rw "$(findmnt -fno TARGET -T ` + dir + `)"; ` +
			"an NFS export needs rw too"
	case hypervisor.PoolUnreadable, hypervisor.PoolUnwritable:
		return h.ExportPool()
	case hypervisor.PoolBroken:
		return "look for the cause in dmesg, then mount again what this shows: findmnt -T " + dir
	case hypervisor.PoolClosedToQEMU:
		return fmt.Sprintf("QEMU's user %s must be able to enter each folder that `namei -l %s` lists: chmod o+x it",
			h.QEMUOwner(), dir)
	}
	return "correct path in the pool block; see namei -l " + dir
}

// ExportPool returns the advice for an NFS export that both libvirt and QEMU can write to. Root stays squashed, but
// becomes QEMU's user, unless QEMU is root itself.
func (h Host) ExportPool() string {
	owner := h.QEMUOwner()
	if user := h.system.QEMUUser; user != nil && user.UID == 0 {
		owner = "65534:65534"
	}
	uid, gid, _ := strings.Cut(owner, ":")
	return fmt.Sprintf("on the NFS server, give the export the options rw,anonuid=%s,anongid=%s in /etc/exports, then "+
		"in the pool's folder there: chown %s . np-*; chmod 750 . && exportfs -ra", uid, gid, owner)
}
