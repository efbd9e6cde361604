package distro

import "github.com/novaplan/novaplan/reconcile/hypervisor"

// Component is a piece of software that a host may lack.
type Component int

// The components.
const (
	Emulator   Component = iota // QEMU for the host's architecture
	UEFI                        // firmware for guests
	LockDaemon                  // virtlockd and its plugin
	Sanlock                     // sanlock, wdmd and libvirt's plugin
	Ceph                        // the RBD drivers of libvirt and QEMU
	LVM                         // LVM's tools and libvirt's driver for them
)

// debianSplit is the version of libvirt from which Debian has a package for each driver and helper daemon.
const debianSplit = 10_006_000

// packages names the packages of one thing, by family.
type packages struct{ debian, rhel, fedora, suse, arch string }

// Install returns the command that installs a component.
func (h Host) Install(c Component) string { return h.install(h.packagesOf(c)) }

// InstallDriver returns the commands that install a missing driver and put it to work.
func (h Host) InstallDriver(d Driver) string {
	name := "libvirt-daemon-driver-" + string(d)
	p := packages{name, name, name, name, "libvirt"}
	if d == Storage {
		p.rhel, p.fedora, p.suse = name+"-core", name+"-core", name+"-core"
	}
	if d != QEMU && h.predatesDebianSplit() {
		p.debian = "--reinstall libvirt-daemon"
	}
	return h.install(p) + " && " + h.Start(d)
}

func (h Host) predatesDebianSplit() bool { return h.libvirt != 0 && h.libvirt < debianSplit }

func (h Host) packagesOf(c Component) packages {
	arm := h.arch == "aarch64"
	switch {
	case c == Emulator && arm:
		return packages{"qemu-system-arm", "qemu-kvm", "qemu-kvm", "qemu-arm", "qemu-system-aarch64"}
	case c == Emulator:
		return packages{"qemu-system-x86", "qemu-kvm", "qemu-kvm", "qemu-x86", "qemu-base"}
	case c == UEFI && arm:
		return packages{"qemu-efi-aarch64", "edk2-aarch64", "edk2-aarch64", "qemu-uefi-aarch64", "edk2-aarch64"}
	case c == UEFI:
		return packages{"ovmf", "edk2-ovmf", "edk2-ovmf", "qemu-ovmf-x86_64", "edk2-ovmf"}
	case c == Ceph:
		const driver = "libvirt-daemon-driver-storage-rbd "
		return packages{
			driver + "qemu-block-extra", driver + "qemu-kvm-block-rbd", driver + "qemu-block-rbd",
			driver + "qemu-block-rbd", "",
		}
	case c == LVM:
		const both = "lvm2 libvirt-daemon-driver-storage-logical"
		if h.predatesDebianSplit() {
			return packages{"lvm2", both, both, both, "lvm2"}
		}
		return packages{both, both, both, both, "lvm2"}
	case c == Sanlock && h.predatesDebianSplit():
		const both = "sanlock libvirt-lock-sanlock"
		return packages{"sanlock libvirt-sanlock", both, both, both, "sanlock"}
	case c == Sanlock:
		const both = "sanlock libvirt-daemon-plugin-sanlock"
		return packages{both, both, both, both, "sanlock"}
	}
	const lockd = "libvirt-daemon-lock libvirt-daemon-plugin-lockd"
	if h.predatesDebianSplit() {
		return packages{"libvirt-daemon", lockd, lockd, lockd, "libvirt"}
	}
	return packages{lockd, lockd, lockd, lockd, "libvirt"}
}

func (h Host) install(p packages) string {
	apt, dnf := "apt-get install "+p.debian, "dnf install "+p.fedora
	zypper, pacman := "zypper install "+p.suse, "pacman -S --needed "+p.arch
	if p.arch == "" {
		pacman = "on Arch Linux, build libvirt and QEMU with RBD"
	}
	switch h.system.Family {
	case hypervisor.FamilyDebian, hypervisor.FamilyUbuntu:
		return apt
	case hypervisor.FamilyRHEL:
		return "dnf install " + p.rhel
	case hypervisor.FamilyFedora:
		return dnf
	case hypervisor.FamilySUSE:
		return zypper
	case hypervisor.FamilyArch:
		return pacman
	}
	return either(apt, dnf, zypper, pacman)
}
