package distro

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// debianUID is the number that Debian reserves for the user and the group libvirt-qemu. Ubuntu has the same user, but
// runs QEMU in the group kvm.
const debianUID = 64055

// Detect infers a host's system from the XML of its capabilities and of its domain capabilities, which may be empty.
// libvirt has no call that names the distribution. Detect searches the text instead of parsing it, because it runs with
// every HostInfo and the documents are long.
func Detect(capabilities, domainCapabilities string) hypervisor.System {
	var system hypervisor.System
	for _, rest := range strings.Split(capabilities, "<secmodel>")[1:] {
		secmodel, _, _ := strings.Cut(rest, "</secmodel>")
		if system.Security == "" {
			system.Security = hypervisor.SecurityNone
		}
		switch model := hypervisor.SecurityModel(textOf(secmodel, "model")); model {
		case hypervisor.SecuritySELinux, hypervisor.SecurityAppArmor:
			system.Security = model
		case "dac":
			var user hypervisor.User
			if _, err := fmt.Sscanf(textOf(secmodel, "baselabel"), "+%d:+%d", &user.UID, &user.GID); err == nil {
				system.QEMUUser = &user
			}
		}
	}
	system.Family = detectFamily(capabilities, domainCapabilities, system.QEMUUser)
	if system.Family == hypervisor.FamilyDebian || system.Family == hypervisor.FamilyUbuntu {
		system.Daemons = hypervisor.DaemonsMonolithic // their packages contain no others
	}
	return system
}

// textOf returns the text of the first element with that name.
func textOf(xml, element string) string {
	_, rest, _ := strings.Cut(xml, "<"+element)
	_, rest, _ = strings.Cut(rest, ">")
	text, _, _ := strings.Cut(rest, "<")
	return text
}

// detectFamily goes by the machine types that a distribution adds to QEMU, by QEMU's user, and by firmware paths.
func detectFamily(capabilities, domainCapabilities string, user *hypervisor.User) hypervisor.Family {
	hasFirmware := func(prefix string) bool { return strings.Contains(domainCapabilities, ">/usr/share/"+prefix) }
	switch {
	case strings.Contains(capabilities, ">pc-q35-rhel"), strings.Contains(capabilities, ">virt-rhel"):
		return hypervisor.FamilyRHEL
	case strings.Contains(capabilities, ">ubuntu</machine>"):
		return hypervisor.FamilyUbuntu
	case user != nil && user.UID == debianUID:
		return hypervisor.FamilyDebian
	case hasFirmware("qemu/ovmf-"), hasFirmware("qemu/aavmf-"):
		return hypervisor.FamilySUSE
	case hasFirmware("edk2/x64/"):
		return hypervisor.FamilyArch
	case hasFirmware("edk2/ovmf/"):
		return hypervisor.FamilyFedora
	case hasFirmware("OVMF/"), hasFirmware("AAVMF/"):
		return hypervisor.FamilyDebian
	}
	return ""
}
