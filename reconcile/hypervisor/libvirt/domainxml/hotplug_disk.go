package domainxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DiskXML returns the standalone <disk> element that hot-plugs a volume.
func DiskXML(d hypervisor.Disk) (string, error) {
	def := hypervisor.Definition{Name: "x", VirtType: "qemu", VCPUs: 1, MemoryMiB: 1, Disks: []hypervisor.Disk{d}}
	if err := validateDefinition(def); err != nil {
		return "", fmt.Errorf("disk %s: %w", d.Path, err)
	}
	if d.Bus != "" {
		return "", fmt.Errorf("disk %s: a volume on %s is attached only to a guest that is stopped", d.Path, d.Bus)
	}
	text, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"disk"`
		disk
	}{disk: diskElement(d, 0, def)})
	return string(text), err
}

// DetachXML returns the <disk> element that identifies a disk to detach. libvirt looks only at its target.
func DetachXML(file, dev string) string {
	return `<disk type="file" device="disk"><source file="` + escape(file) + `"/><target dev="` +
		escape(dev) + `"/></disk>`
}

// sparePorts returns how many devices can be hot-plugged into a guest without Definition.NewHardware. By default
// libvirt leaves room for only one.
func sparePorts(def hypervisor.Definition) int {
	if slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskVolume }) {
		return 12
	}
	return 4
}

// pciePorts returns the PCI Express ports of a guest. Each hot-plugged disk or NIC needs a port, and ports can't be
// added to a running guest. Virtio devices need no I/O space behind a port, of which there is too little for so many.
func pciePorts(def hypervisor.Definition) []controller {
	if !hasExpress(def.Machine) {
		return nil
	}
	const others = 4 // USB, the agent's channel, balloon, random numbers
	cards := len(def.NICs) + len(def.Pinning.Devices())
	count := others + len(def.Disks) + cards + sparePorts(def)
	if def.NewHardware {
		count = max(frontPorts, cards) + 1 + diskNames
	}
	ports := []controller{{Type: "pci", Index: "0", Model: "pcie-root"}}
	for i := range count {
		ports = append(ports, controller{Type: "pci", Index: strconv.Itoa(i + 1), Model: rootPort})
	}
	return ports
}
