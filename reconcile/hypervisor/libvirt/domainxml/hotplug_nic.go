package domainxml

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// decodeNICSource returns the bridge or network of an interface. It goes by the type, because the live XML of an
// interface on a libvirt network also names that network's bridge.
func decodeNICSource(kind string, source ifaceSource) hypervisor.NICSource {
	switch kind {
	case "network":
		return hypervisor.NICSource{Kind: hypervisor.NetworkLibvirt, Source: source.Network}
	case "bridge":
		return hypervisor.NICSource{Kind: hypervisor.NetworkBridge, Source: source.Bridge}
	}
	return hypervisor.NICSource{}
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
