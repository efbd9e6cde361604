package domainxml

import (
	"encoding/xml"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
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

// WithoutVhost returns an <interface> of NICXML with QEMU's own backend, if AppArmor may deny the running domain
// /dev/vhost-net, and otherwise "". libvirt grants that device only for the virtio NICs that a domain has when its
// profile is written, and doesn't write it again to plug one in.
func WithoutVhost(live, iface string) (string, error) {
	root, liveErr := parseDomain(live)
	nic, err := xmlpatch.Parse(iface)
	if err = errors.Join(liveErr, err); err != nil {
		return "", err
	}
	confines := func(label *xmlpatch.Element) bool {
		return label.Attr("model") == "apparmor" && label.Attr("type") != "none"
	}
	if root.Attr("type") != "kvm" || !slices.ContainsFunc(root.All("seclabel"), confines) ||
		!strings.HasPrefix(nic.Child("model").Attr("type"), "virtio") {
		return "", nil
	}
	driver := `<driver name="qemu"`
	if queues := nic.Child("driver").Attr("queues"); queues != "" {
		driver += ` queues="` + queues + `"`
	}
	return nic.XML(nic.Put("driver", driver+"/>")), nil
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
	edits := connectNIC(iface, nic)
	switch nic.Link {
	case hypervisor.LinkDown:
		edits = append(edits, iface.Put("link", `<link state="down"/>`))
	case hypervisor.LinkUp: // An explicit state would look like an edit by hand.
		edits = append(edits, iface.Put("link", ""))
	}
	return iface.XML(edits...), nil
}
