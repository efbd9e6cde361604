package domainxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DiskXML returns the standalone <disk> element that hot-plugs a volume.
func DiskXML(d hypervisor.Disk) (string, error) {
	def := hypervisor.Definition{Name: "x", VirtType: "qemu", VCPUs: 1, MemoryMiB: 1, Disks: []hypervisor.Disk{d}}
	if err := validateDefinition(def); err != nil {
		return "", fmt.Errorf("disk %s: %w", d.Path, err)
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

// These many devices can be hot-plugged into a guest, or into one that was started with a volume. By default libvirt
// leaves room for only one.
const (
	spareSlots            = 4
	spareSlotsWithVolumes = 12
)

// pciePorts returns the PCI Express ports of a guest. Each hot-plugged disk or NIC needs a port, and ports can't be
// added to a running guest. For machines with a plain PCI bus, libvirt's defaults apply.
func pciePorts(def hypervisor.Definition) []controller {
	if !strings.Contains(def.Machine, "q35") && !strings.HasPrefix(def.Machine, "virt") {
		return nil
	}
	spare := spareSlots
	if slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskVolume }) {
		spare = spareSlotsWithVolumes
	}
	const others = 4 // USB, the agent's channel, balloon, random numbers
	ports := []controller{{Type: "pci", Index: "0", Model: "pcie-root"}}
	for i := range others + len(def.Disks) + len(def.NICs) + len(def.Pinning.Devices()) + spare {
		ports = append(ports, controller{Type: "pci", Index: strconv.Itoa(i + 1), Model: "pcie-root-port"})
	}
	return ports
}
