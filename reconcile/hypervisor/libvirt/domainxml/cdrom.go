package domainxml

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// cdromTarget returns the bus and device letter of the CD-ROM at the given index in the disk list; disks is the bus of
// the other disks. The CD-ROM gets the letter a, unless both buses use the same device prefix.
func cdromTarget(def hypervisor.Definition, disks string, index int) (bus, letter string) {
	bus = cdromBus(def)
	if busPrefix(bus) != busPrefix(disks) {
		index = 0
	}
	return bus, string(rune('a' + index))
}

// cdromBus returns the bus that the image's properties request, or else the bus of the disks, which the guest is sure
// to support. virtio has no CD-ROMs, so its guests get SCSI, since cloud kernels often lack SATA and IDE. Windows ships
// drivers only for those two and gets one of them.
func cdromBus(def hypervisor.Definition) string {
	p := imageProperties(def.Properties)
	bus := p.getOr("hw_disk_bus", "virtio")
	switch {
	case bus != "virtio":
	case !p.isWindows():
		bus = "scsi"
	default:
		bus = builtInBus(def)
	}
	return p.getOr("hw_cdrom_bus", bus)
}

// builtInBus returns the bus that a PC has on its board.
func builtInBus(def hypervisor.Definition) string {
	if strings.Contains(def.Machine, "q35") {
		return "sata"
	}
	return "ide"
}

// hasSCSI reports whether any of the domain's drives is on a SCSI bus.
func hasSCSI(def hypervisor.Definition) bool {
	cdrom := slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.CDROM })
	volume := slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Bus == "scsi" })
	return imageProperties(def.Properties).is("hw_disk_bus", "scsi") || volume || cdrom && cdromBus(def) == "scsi" ||
		len(def.Drives) > 0 && driveBus(def) == "scsi" || hasConfigOnSCSI(def)
}
