package domainxml

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// plugOf says what an interface is plugged into. The XML of a running guest also names the bridge of a libvirt network.
func plugOf(kind string, source ifaceSource) hypervisor.Plug {
	switch kind {
	case "network":
		return hypervisor.Plug{Kind: hypervisor.NetworkLibvirt, Source: source.Network}
	case "bridge":
		return hypervisor.Plug{Kind: hypervisor.NetworkBridge, Source: source.Bridge}
	}
	return hypervisor.Plug{}
}

// Replug returns the interface of a running domain that has the NIC's MAC, as an element of its own, plugged into what
// the NIC names. All else of it stays as it is: libvirt refuses to change that. "" when the domain has no such
// interface.
func Replug(text string, nic hypervisor.NIC) (string, error) {
	marks, err := scan(text)
	if err != nil {
		return "", fmt.Errorf("domain XML: %w", err)
	}
	iface, ok := marks.interfaces[strings.ToLower(nic.MAC)]
	if !ok {
		return "", nil
	}
	edits := iface.edits(nic)
	for i := range edits {
		edits[i].start -= iface.whole.start
		edits[i].end -= iface.whole.start
	}
	return apply(text[iface.whole.start:iface.whole.end], edits), nil
}
