// Package distro knows how distributions package libvirt, and words advice with the daemon, file and package that a
// host really has. Where that is unknown, the advice names the alternatives. The package does no I/O.
//
// Start with [Of].
package distro

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// QEMUConfig is the configuration file of libvirt's QEMU driver, whichever daemon runs it.
const QEMUConfig = "/etc/libvirt/qemu.conf"

// Host words advice for one host. The zero value stands for a host of which nothing is known.
type Host struct {
	system  hypervisor.System
	arch    string
	libvirt int
}

// Of returns the advice for the host that reported info.
func Of(info hypervisor.HostInfo) Host {
	return Host{system: info.System, arch: info.Arch, libvirt: info.LibvirtVersion}
}

// QEMUOwner returns the user and group that QEMU runs as, as an argument of chown. It uses numbers where it knows them,
// because those are also right on a file server.
func (h Host) QEMUOwner() string {
	if user := h.system.QEMUUser; user != nil {
		return fmt.Sprintf("%d:%d", user.UID, user.GID)
	}
	return "QEMU_USER:QEMU_GROUP"
}

// OpenPorts returns the command that opens a range of TCP ports in the distribution's usual firewall.
func (h Host) OpenPorts(first, last int) string {
	ports := fmt.Sprint(first)
	if last != first {
		ports = fmt.Sprintf("%d-%d", first, last)
	}
	firewalld := "firewall-cmd --permanent --add-port=" + ports + "/tcp && firewall-cmd --reload"
	ufw := "ufw allow " + strings.Replace(ports, "-", ":", 1) + "/tcp"
	nft := "nft insert rule inet filter input tcp dport " + ports + " accept"
	switch h.system.Family {
	case hypervisor.FamilyRHEL, hypervisor.FamilyFedora, hypervisor.FamilySUSE:
		return firewalld
	case hypervisor.FamilyUbuntu:
		return ufw
	case hypervisor.FamilyDebian, hypervisor.FamilyArch:
		return either(nft, ufw)
	}
	return either(firewalld, ufw)
}

// SyncClock returns the command that keeps the host's clock right. timedatectl starts whichever time service is
// installed, and there may be none.
func (h Host) SyncClock() string {
	const start = "timedatectl set-ntp true"
	if h.system.Family == "" {
		return start
	}
	return start + " || { " + h.install(packages{"chrony", "chrony", "chrony", "chrony", "chrony"}) +
		" && " + start + "; }"
}

// either joins alternatives, of which only one applies to a host.
func either(first string, others ...string) string {
	if len(others) == 0 {
		return first
	}
	return first + " (or " + strings.Join(others, ", or ") + ")"
}
