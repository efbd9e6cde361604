package domainxml_test

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func plugsOf(nics []hypervisor.NIC) (plugs []hypervisor.NICSource) {
	for _, nic := range nics {
		plugs = append(plugs, nic.Plug())
	}
	return plugs
}

// TestReplug: libvirt refuses to change anything else of an interface, so nothing else may change.
func TestReplug(t *testing.T) {
	const rest = `<target dev="vnet3"/><model type="virtio"/><filterref filter="np-x"/>` +
		`<alias name="net1"/><address type="pci" slot="0x03"/></interface>`
	const text = `<domain type="kvm"><devices><interface type="bridge"><mac address="52:54:00:00:00:01"/><source bridge="br9"/></interface>
	<interface type="network"><mac address="52:54:00:AA:00:02"/><source network="default" portid="p" bridge="virbr0"/>` + rest + `</devices></domain>`
	for name, c := range map[string]struct {
		nic  hypervisor.NIC
		want string
	}{
		"another bridge": {hypervisor.NIC{MAC: "52:54:00:00:00:01", Kind: hypervisor.NetworkBridge, Source: "a&b"},
			`<interface type="bridge"><mac address="52:54:00:00:00:01"/><source bridge="a&amp;b"/></interface>`},
		"another network": {hypervisor.NIC{MAC: "52:54:00:aa:00:02", Kind: hypervisor.NetworkLibvirt, Source: "dmz"},
			`<interface type="network"><mac address="52:54:00:AA:00:02"/><source network="dmz"/>` + rest},
		"from a network to a bridge": {hypervisor.NIC{
			MAC: "52:54:00:aa:00:02", Kind: hypervisor.NetworkBridge, Source: "br0",
		},
			`<interface type="bridge"><mac address="52:54:00:AA:00:02"/><source bridge="br0"/>` + rest},
		"another device": {hypervisor.NIC{
			MAC: "52:54:00:00:00:01", Kind: hypervisor.NetworkMacvtap, Source: "eno1", Mode: "vepa",
		},
			`<interface type="direct"><mac address="52:54:00:00:00:01"/><source dev="eno1" mode="vepa"/></interface>`},
		"macvtap with IPv6": {hypervisor.NIC{
			MAC: "52:54:00:00:00:01", Kind: hypervisor.NetworkMacvtap, Source: "eno1", Mode: "vepa",
			GuestMulticast: true,
		}, `<interface type="direct" trustGuestRxFilters="yes"><mac address="52:54:00:00:00:01"/>` +
			`<source dev="eno1" mode="vepa"/></interface>`},
		"none of it": {hypervisor.NIC{MAC: "52:54:00:00:00:03"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := domainxml.Replug(text, c.nic); got != c.want || err != nil {
				t.Errorf("%s, %v\nwant %s", got, err, c.want)
			}
		})
	}
}
