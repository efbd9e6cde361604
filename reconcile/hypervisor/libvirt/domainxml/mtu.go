package domainxml

import (
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MTUs returns the MTUs that a domain's interfaces state, by MAC, or nil if none does.
func MTUs(root *xmlpatch.Element) (all map[string]int) {
	for mac, iface := range interfacesByMAC(root) {
		if size := mtuOf(iface); size > 0 {
			if all == nil {
				all = map[string]int{}
			}
			all[mac] = size
		}
	}
	return all
}

func mtuOf(iface *xmlpatch.Element) int {
	size, _ := strconv.Atoi(iface.Child("mtu").Attr("size"))
	return size
}

func plugOf(iface *xmlpatch.Element) hypervisor.NICSource {
	source := iface.Child("source")
	return decodeNICSource(iface.Attr("type"),
		ifaceSource{Bridge: source.Attr("bridge"), Network: source.Attr("network"), Dev: source.Attr("dev")},
		typed{Type: iface.Child("virtualport").Attr("type")})
}

// Tap returns the source of a domain's interface, and the MTU that it states or 0.
func Tap(text, mac string) (hypervisor.NICSource, int, error) {
	root, err := parseDomain(text)
	iface := interfacesByMAC(root)[strings.ToLower(mac)]
	return plugOf(iface), mtuOf(iface), err
}

// FitMTUs removes the MTU of each interface of an adopted guest that comes to a bridge which it doesn't suit, so that
// its tap takes the bridge's. An MTU that nics state stays. before is the domain's XML so far, or "" if it is new to
// the host.
func FitMTUs(
	before, text string, nics []hypervisor.NIC, suits func(hypervisor.NICSource, int) bool,
) (string, error) {
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var old *xmlpatch.Element
	if before != "" {
		if old, err = parseDomain(before); err != nil {
			return "", err
		}
	}
	var edits []xmlpatch.Splice
	for _, iface := range root.Child("devices").All("interface") {
		mac := strings.ToLower(iface.Child("mac").Attr("address"))
		at := slices.IndexFunc(nics, func(n hypervisor.NIC) bool { return strings.EqualFold(n.MAC, mac) })
		// An earlier release may have replugged a port of Neutron, and left it the overlay's MTU.
		comes := old == nil || at >= 0 && (IsNovas(old) || plugOf(interfacesByMAC(old)[mac]) != plugOf(iface))
		if size := mtuOf(iface); size > 0 && comes && (at < 0 || nics[at].MTU == 0) && !suits(plugOf(iface), size) {
			edits = append(edits, iface.Child("mtu").Replace(""))
		}
	}
	return root.Document(edits...), nil
}
