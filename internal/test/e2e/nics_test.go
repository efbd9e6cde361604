//go:build lab

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// wired declares a q35 guest that says which cards it has, and which addresses its config drive names.
const wired = `
image "q35" {
  source     = "%s"
  properties = { hw_machine_type = "q35" }
}
network "back" {
  bridge    = "br1"
  cidr      = "10.99.0.0/24"
  ipv6_cidr = "fd99::/64"
}
network "dhcp" { bridge = "br1" }
network "gone" { macvtap = "nosuch0" }

instance "web" {
  flavor           = flavor.tiny
  image            = image.q35
  pool             = pool.shared
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  user_data        = <<-EOT
    #!/bin/sh
    while sleep 1; do
      echo cards $(sort /sys/class/net/eth*/address) end
      for card in /sys/class/net/eth*; do ip link set $${card##*/} up; done
      echo links $(sort /sys/class/net/eth*/carrier) end
      echo drive $(grep -aoE '"(10[.]|fd99)[0-9.:]*/' /dev/sda | tr -d '"/' | sort -u) end
    done >/dev/console 2>&1 &
  EOT
  %s
}
`

// TestNICsOfARunningGuest adds, changes and removes NICs under one guest, which then migrates.
func TestNICsOfARunningGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newFleet(t, "")
	for _, host := range []string{"kvm1", "kvm2"} {
		f.lab.Exec(host, "ip", "link", "add", "br1", "up", "type", "bridge")
	}
	use := func(networks ...string) {
		var blocks string
		for _, n := range networks {
			blocks += "nic { network = network." + n + " }\n"
		}
		f.use("e2e", "12", fmt.Sprintf(wired, f.lab.GuestImage(), blocks))
	}
	const web = "instance.web"
	use("lan")
	f.drain("2")
	f.apply()
	f.hears(f.log(web), "cards")
	before := f.ticks(web)

	use("lan", "back", "dhcp")
	f.apply()
	three := f.hasItsNICs(web)
	use("back", "dhcp")
	f.apply()
	if two := f.hasItsNICs(web); !slices.Equal(two, three[1:]) {
		t.Errorf("without the first of %+v it has %+v", three, two)
	}
	use("lan", "dhcp")
	f.apply()
	if changed := f.hasItsNICs(web); changed[0].MAC != three[1].MAC || changed[0].IP != three[0].IP {
		t.Errorf("back on the first network it has %+v, and had %+v", changed, three)
	}
	const plugged, unplugged = "network = network.lan }", "\nnetwork = network.lan\nconnected = false\n}"
	f.edit("instances.np.hcl", plugged, unplugged)
	f.apply()
	f.hears(f.serial(web), "links 0 1 end")
	f.drain("1")
	f.apply()
	f.settled()
	f.hasItsNICs(web)
	f.hears(f.serial(web), "links 0 1 end")
	f.edit("instances.np.hcl", unplugged, plugged)
	f.apply()
	f.hears(f.serial(web), "links 1 1 end")
	f.settled()
	f.ranOn(before)

	use("lan", "dhcp", "gone")
	f.run("plan").says("needs the device nosuch0")
}

// hasItsNICs waits until a guest sees the cards and addresses of its status, and returns its NICs. Its host must have
// a filter for each, and no other.
func (f *fleet) hasItsNICs(address string) []wire.NIC {
	f.t.Helper()
	in, serial := f.instance(address), f.serial(address)
	var macs []string
	for _, n := range in.NICs {
		macs = append(macs, n.MAC)
	}
	for word, all := range map[string][]string{"cards": macs, "drive": in.Addresses} {
		f.hears(serial, word+" "+regexp.QuoteMeta(strings.Join(slices.Sorted(slices.Values(all)), " "))+" end")
	}
	if list := f.lab.Virsh(in.HostName, "nwfilter-list"); strings.Count(list, " np-") != len(macs) {
		f.t.Errorf("want %d network filters:\n%s", len(macs), list)
	}
	return in.NICs
}
