package domainxml

import (
	"encoding/xml"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// NICXML returns the standalone <interface> element that hot-plugs a NIC of a domain.
func NICXML(nic hypervisor.NIC, def hypervisor.Definition) (string, error) {
	alone := hypervisor.Definition{Name: "x", VirtType: "qemu", VCPUs: 1, MemoryMiB: 1, NICs: []hypervisor.NIC{nic}}
	if err := validateDefinition(alone); err != nil {
		return "", err
	}
	text, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"interface"`
		netIface
	}{netIface: interfaceElement(nic, def)})
	return string(text), err
}

// FindNIC returns a domain's <interface> element with a MAC address, or "" if it has none.
func FindNIC(text, mac string) (string, error) {
	root, err := parseDomain(text)
	return interfacesByMAC(root)[strings.ToLower(mac)].XML(), err
}

// NICsIn returns those of nics that a domain has. A running domain lacks the NICs that wait for its next start.
func NICsIn(text string, nics []hypervisor.NIC) []hypervisor.NIC {
	decoded, _ := Decode(text) // Whoever edits the text reports that it is unreadable.
	return slices.DeleteFunc(slices.Clone(nics), func(nic hypervisor.NIC) bool {
		return !slices.Contains(decoded.MACs, strings.ToLower(nic.MAC))
	})
}

// Replug returns the running domain's <interface> element with nic's MAC, connected to nic's source. The rest of the
// element is kept, because libvirt refuses other changes. It returns "" if the domain has no such interface.
func Replug(text string, nic hypervisor.NIC) (string, error) {
	root, err := parseDomain(text)
	iface := interfacesByMAC(root)[strings.ToLower(nic.MAC)]
	if iface == nil {
		return "", err
	}
	return iface.XML(connectNIC(iface, nic)...), nil
}
