package lang

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// warnUnusableInGuest warns of network settings that the guest's system or card won't put into effect.
func (c *checker) warnUnusableInGuest(i *spec.Instance, nic *spec.NIC, network *spec.Network) {
	routed := len(network.Routes) > 0 || network.HasRouterOutside()
	if i.Adopt != nil || len(nic.ExtraIPs) == 0 && !routed && !network.NeedsGuestMulticast() {
		return
	}
	image := lookupElement[spec.Image](c.ev, i.Image)
	model := cmp.Or(nic.Model, i.Property(image, "hw_vif_model"), "virtio")
	if network.NeedsGuestMulticast() && !strings.HasPrefix(model, "virtio") {
		c.ev.warnOnce(c.nicRange(i, nic, "model"), "IPv6 on macvtap needs virtio", fmt.Sprintf(
			"Neighbours won't find the IPv6 address of %s: its %s card doesn't tell the host which multicast groups "+
				"to pass. Write model = \"virtio\", or use a bridge.", i.Address, model))
	}
	if !i.IsWindows(image) {
		return
	}
	if len(nic.ExtraIPs) > 0 {
		c.ev.warnOnce(c.nicRange(i, nic, "extra_ips"), "Windows doesn't set up extra_ips", fmt.Sprintf(
			"cloudbase-init keeps one address of each family on a NIC. The extra_ips of %s are reserved and pass "+
				"its filter: add them with New-NetIPAddress in its user_data.", i.Address))
	}
	if routed {
		c.ev.warnOnce(c.nicRange(i, nic, "network"), "Windows doesn't set up these routes", fmt.Sprintf(
			"cloudbase-init ignores route blocks, and can't use a gateway outside the subnet. Add those of %s "+
				"with New-NetRoute in the user_data of %s.", network.Address, i.Address))
	}
}
