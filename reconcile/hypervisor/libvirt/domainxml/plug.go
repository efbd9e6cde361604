package domainxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DiskXML returns a volume as a device of its own, to plug into a running domain.
func DiskXML(d hypervisor.Disk) (string, error) {
	def := hypervisor.Definition{Name: "x", VirtType: "qemu", VCPUs: 1, MemoryMiB: 1, Disks: []hypervisor.Disk{d}}
	if err := check(def); err != nil {
		return "", fmt.Errorf("disk %s: %w", d.Path, err)
	}
	text, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"disk"`
		disk
	}{disk: diskOf(d, 0, def)})
	return string(text), err
}

// DetachXML names the disk that a domain is to lose.
func DetachXML(file, dev string) string {
	return `<disk type="file" device="disk"><source file="` + escape(file) + `"/><target dev="` +
		escape(dev) + `"/></disk>`
}

// spareSlots is how many more disks a running guest takes that began with a volume. libvirt itself leaves room for one.
const spareSlots = 12

// portsOf returns the PCI Express ports of a guest that has volumes: each disk that is plugged in needs one, and they
// can't be added while it runs. Other guests, and machines with a plain PCI bus, are left to libvirt.
func portsOf(def hypervisor.Definition) []controller {
	machine := bootOf(def).Type.Machine
	express := strings.Contains(machine, "q35") || strings.HasPrefix(machine, "virt")
	if !express || !slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool {
		return d.Role == hypervisor.DiskVolume
	}) {
		return nil
	}
	const others = 4 // USB, the agent's channel, balloon, random numbers
	ports := []controller{{Type: "pci", Index: "0", Model: "pcie-root"}}
	for i := range others + len(def.Disks) + len(def.NICs) + spareSlots {
		ports = append(ports, controller{Type: "pci", Index: strconv.Itoa(i + 1), Model: "pcie-root-port"})
	}
	return ports
}
