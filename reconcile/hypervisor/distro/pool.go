package distro

import (
	"fmt"
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// MendPool returns the cure for a fault of the pool in dir.
func (h Host) MendPool(dir string, fault hypervisor.PoolFault) string {
	switch spec.PoolTypeAt(dir) {
	case spec.PoolRBD:
		return h.mendCeph(dir, fault)
	case spec.PoolLogical:
		return h.mendGroup(path.Base(dir), fault)
	}
	dir = advise.Quote(dir)
	switch fault {
	case hypervisor.PoolReadOnly:
		return `unless dmesg shows disk errors: mount -o remount,rw "$(findmnt -fno TARGET -T ` + dir + `)"; ` +
			"an NFS export needs rw too"
	case hypervisor.PoolUnreadable, hypervisor.PoolUnwritable:
		return h.ExportPool()
	case hypervisor.PoolHung:
		return "bring back the server or device behind " + dir + ", which `grep -F " + dir + " /proc/mounts` or dmesg " +
			"names; until then avoid `virsh pool-list`, which would block libvirt's other pools too"
	case hypervisor.PoolDriverHung:
		return "look in dmesg for a mount that hangs, and bring its server back; if there is none: " + h.Restart(Storage)
	case hypervisor.PoolSlow:
		return "look in dmesg for trouble with its storage; a healthy pool that takes this long has too many files"
	case hypervisor.PoolBroken:
		return "look for the cause in dmesg, then mount again what this shows: findmnt -T " + dir
	case hypervisor.PoolClosedToQEMU:
		return fmt.Sprintf("QEMU's user %s must be able to enter each folder that `namei -l %s` lists: chmod o+x it",
			h.QEMUOwner(), dir)
	}
	return "correct path in the pool block; see namei -l " + dir
}

// MendCephUser returns the advice for a user whom Ceph refuses something in the pool with a path.
func MendCephUser(dir string) string {
	return "compare user and key in the ceph block with `ceph auth ls`; the user needs the caps " +
		`mon 'profile rbd, allow command "osd blocklist"' osd ` +
		advise.Quote("profile rbd pool="+strings.TrimPrefix(dir, spec.RBDPrefix))
}

func (h Host) mendCeph(dir string, fault hypervisor.PoolFault) string {
	switch fault {
	case hypervisor.PoolCephNoDriver:
		return h.Install(Ceph) + " && " + h.Restart(Storage)
	case hypervisor.PoolCephNoQEMU:
		return h.Install(Ceph)
	case hypervisor.PoolCephNoLogin:
		return "put the pool's block back, with its ceph block"
	case hypervisor.PoolCephLogin, hypervisor.PoolCephNoWrite, hypervisor.PoolUnwritable, hypervisor.PoolClosedToQEMU:
		return MendCephUser(dir) + ", and `ceph osd blocklist ls` must not have the host"
	case hypervisor.PoolCephNoPool:
		return "correct pool in the ceph block; if it is right, " + MendCephUser(dir) +
			", and `ceph osd blocklist ls` must not have the host; " +
			fmt.Sprintf("for a new pool: ceph osd pool create %[1]s && rbd pool init %[1]s",
				advise.Quote(strings.TrimPrefix(dir, spec.RBDPrefix)))
	case hypervisor.PoolSizeless:
		return "start a manager and the OSDs; `ceph df` must show the cluster's size"
	}
	return "see `ceph health detail`, and check the ceph block; the host must reach the monitors on ports 3300 and " +
		"6789, and the OSDs on 6800-7568"
}

// ShowSpace returns the command that shows the free space of a pool.
func ShowSpace(pool string) string {
	switch spec.PoolTypeAt(pool) {
	case spec.PoolRBD:
		return "ceph df"
	case spec.PoolLogical:
		return "vgs " + advise.Quote(path.Base(pool))
	}
	return "df -h " + advise.Quote(pool)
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
