package domainxml_test

import (
	"strings"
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

func TestWithoutVhost(t *testing.T) {
	const confined = `<domain type="kvm"><seclabel type="dynamic" model="apparmor"/></domain>`
	nic := func(model, driver string) string {
		return `<interface><model type="` + model + `"/>` + driver + `</interface>`
	}
	for _, c := range []struct{ live, iface, want string }{
		{confined, nic("virtio", ""), nic("virtio", `<driver name="qemu"/>`)},
		{confined, nic("virtio", `<driver queues="4"></driver>`), nic("virtio", `<driver name="qemu" queues="4"/>`)},
		{confined, nic("e1000", ""), ""},
		{strings.Replace(confined, "kvm", "qemu", 1), nic("virtio", ""), ""},
		{strings.Replace(confined, "apparmor", "dac", 1), nic("virtio", ""), ""},
		{strings.Replace(confined, "dynamic", "none", 1), nic("virtio", ""), ""},
	} {
		if got, err := domainxml.WithoutVhost(c.live, c.iface); got != c.want || err != nil {
			t.Errorf("%s in %s: got %q, %v; want %q", c.iface, c.live, got, err, c.want)
		}
	}
}
