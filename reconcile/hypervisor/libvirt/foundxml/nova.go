package foundxml

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/spec"
)

var nova = hypervisor.Manager{
	Name: spec.Nova, Forbids: true,
	Advice: "switch off nova-compute on its host for good (RHEL calls it openstack-nova-compute, and Kolla " +
		"nova_compute), and wait until `openstack compute service list` shows it as down; then say so with " +
		"nova_compute_off = true in the host's block, or give init or adopt -nova-compute-off",
}

// describeNova returns what Nova has noted in a domain, or nil if the domain isn't Nova's.
func describeNova(root *xmlpatch.Element) *hypervisor.NovaServer {
	if !domainxml.IsNovas(root) {
		return nil
	}
	mark := domainxml.NovaMark(root)
	known := func(text string) string { // Nova writes this if it acts without a user.
		if text == "N/A" {
			return ""
		}
		return text
	}
	project := mark.Child("*:owner", "*:project")
	server := &hypervisor.NovaServer{
		Name: mark.Child("*:name").Text(), Flavor: mark.Child("*:flavor").Attr("name"),
		Project: known(project.Text()), ProjectID: known(project.Attr("uuid")), Addresses: map[string][]string{},
	}
	ports, interfaces := mark.Child("*:ports").All("*:port"), root.Child("devices").All("interface")
	for _, iface := range interfaces {
		at := slices.IndexFunc(ports, func(port *xmlpatch.Element) bool { return isPortOf(iface, port.Attr("uuid")) })
		if at < 0 && len(ports) == 1 && len(interfaces) == 1 {
			at = 0
		}
		if at >= 0 {
			server.Addresses[strings.ToLower(iface.Child("mac").Attr("address"))] = fixedAddresses(ports[at])
		}
	}
	return server
}

// isPortOf reports whether an interface belongs to a port of Neutron. The name of its tap has the start of that ID.
func isPortOf(iface *xmlpatch.Element, id string) bool {
	const inTapName = 11
	return len(id) > inTapName && (iface.Child("target").Attr("dev") == "tap"+id[:inTapName] ||
		iface.Child("virtualport", "parameters").Attr("interfaceid") == id)
}

func fixedAddresses(port *xmlpatch.Element) (all []string) {
	for _, ip := range port.All("*:ip") {
		if addr, err := netip.ParseAddr(ip.Attr("address")); err == nil && ip.Attr("type") == "fixed" {
			all = append(all, addr.WithZone("").String())
		}
	}
	return all
}

// asAfterNova returns a domain of Nova as its first move leaves it, apart from its interfaces.
func asAfterNova(root *xmlpatch.Element) *xmlpatch.Element {
	text, err := domainxml.LeaveNova(root.Document(), "any", "", nil)
	if left, parseErr := xmlpatch.Parse(text); err == nil && parseErr == nil {
		return left
	}
	return root
}
