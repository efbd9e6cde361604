package domainxml

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// cdromOf returns the bus and the letter of a CD-ROM that has a place among the disks, which are on a bus of their own.
// It is the first one on its bus, unless theirs is called alike.
func cdromOf(def hypervisor.Definition, disks string, index int) (bus, letter string) {
	bus = cdromBus(def)
	if busPrefix(bus) != busPrefix(disks) {
		index = 0
	}
	return bus, string(rune('a' + index))
}

// cdromBus is what the image says, or one that the guest knows for sure: that of its own disks. Those on virtio have
// none for CD-ROMs; SCSI has, and kernels made for clouds often know neither SATA nor IDE. Windows brings drivers for
// these alone.
func cdromBus(def hypervisor.Definition) string {
	p := image(def.Properties)
	bus := p.or("hw_disk_bus", "virtio")
	switch {
	case bus != "virtio":
	case !p.windows():
		bus = "scsi"
	case strings.Contains(def.Machine, "q35"):
		bus = "sata"
	default:
		bus = "ide"
	}
	return p.or("hw_cdrom_bus", bus)
}

// hasSCSI reports whether anything of a guest is on a SCSI bus.
func hasSCSI(def hypervisor.Definition) bool {
	cdrom := slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.CDROM })
	return image(def.Properties).is("hw_disk_bus", "scsi") || cdrom && cdromBus(def) == "scsi"
}
