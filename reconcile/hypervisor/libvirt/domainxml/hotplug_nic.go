package domainxml

import (
	"encoding/xml"
	"fmt"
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
	spans, err := scanSpans(text)
	if err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	if iface, ok := spans.interfaces[strings.ToLower(mac)]; ok {
		return text[iface.whole.start:iface.whole.end], nil
	}
	return "", nil
}

// NICsIn returns those of nics that a domain has. A running one lacks those that wait for its next start.
func NICsIn(text string, nics []hypervisor.NIC) []hypervisor.NIC {
	decoded, _ := Decode(text) // Whoever edits the text reports that it is unreadable.
	return slices.DeleteFunc(slices.Clone(nics), func(nic hypervisor.NIC) bool {
		return !slices.Contains(decoded.MACs, strings.ToLower(nic.MAC))
	})
}

// Replug returns the running domain's <interface> element with nic's MAC, connected to nic's source. The rest of the
// element is kept, because libvirt refuses other changes. It returns "" if the domain has no such interface.
func Replug(text string, nic hypervisor.NIC) (string, error) {
	spans, err := scanSpans(text)
	if err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	iface, ok := spans.interfaces[strings.ToLower(nic.MAC)]
	if !ok {
		return "", nil
	}
	edits := iface.edits(nic)
	for i := range edits {
		edits[i].start -= iface.whole.start
		edits[i].end -= iface.whole.start
	}
	return applyEdits(text[iface.whole.start:iface.whole.end], edits), nil
}
