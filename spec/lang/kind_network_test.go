package lang

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// networked returns a folder with a network, and an instance that has a NIC on it.
func networked(network, nic, instance string) map[string]string {
	return map[string]string{"a.np.hcl": strings.ReplaceAll(fmt.Sprintf(`
flavor "a" {;vcpus = 1;ram = 1;}
image "a" { source = "/a" }
security_group "a" {}
network "a" {;%s;}
instance "a" {;flavor = flavor.a;image = image.a;nic {;network = network.a;%s;};%s;}
`, network, nic, instance), ";", "\n")}
}

const dualStack = `bridge = "br0";cidr = "10.0.0.0/24";ipv6_cidr = "fd00::/64";`

func TestNetworkMistakes(t *testing.T) {
	const groups = "security_groups = [security_group.a]"
	for _, c := range []struct{ network, nic, instance, says string }{
		{dualStack + `ipv6_gateway = "fe80::1";route {;to = "fd01::/64";via = "fd00::9";}`,
			`vlan = 5;fixed_ipv6 = "fd00::5";extra_ips = ["10.0.0.7", "fd00::7"]`, groups, ""},
		{`macvtap = "eno1"`, "port_security = false", groups, ""},
		{`macvtap = "eno1";macvtap_mode = "passthrough"`, "vlan = 5", "", ""},
		{`macvtap = "eno1";route {;to = "10.9.0.0/16";via = "10.0.0.9";}`, "", "", ""},
		{`macvtap = "eno1";bridge = "br0"`, "", "", "has bridge and macvtap"},
		{`macvtap = "a/b"`, "", "", "allows no network device"},
		{`bridge = "br0";macvtap_mode = "vepa"`, "", "", "goes with macvtap"},
		{`macvtap = "eno1";openvswitch = true`, "", "", "goes with bridge"},
		{`macvtap = "eno1"`, "vlan = 5", "", `macvtap = "eno1.5"`},
		{`macvtap = "eno1"`, "", groups, "security_groups of instance.a would have no effect"},
		{`bridge = "br0";openvswitch = true`, "port_security = true", "", "is on Open vSwitch"},
		{`bridge = "br0";ipv6_cidr = "10.0.0.0/8"`, "", "", "isn't an IPv6 subnet"},
		{`bridge = "br0";cidr = "fd01::/64";ipv6_cidr = "fd00::/64"`, "", "", "cidr is the IPv4 subnet"},
		{`bridge = "br0";ipv6_gateway = "fd00::1"`, "", "", "needs an ipv6_cidr"},
		{dualStack + `ipv6_gateway = "fd01::1"`, "", "", "isn't an address in fd00::/64"},
		{dualStack + `ipv6_allocation_pool = ["fd00::9", "fd00::1"]`, "", "", "is behind"},
		{dualStack + `route {;to = "10.9.0.0/16";via = "10.1.0.1";}`, "", "", "isn't in 10.0.0.0/24"},
		{dualStack + `route {;to = "10.9.0.0/16";via = "fd00::1";}`, "", "", "one is IPv4"},
		{dualStack + `route {;to = "0.0.0.0/0";via = "10.0.0.1";}`, "", "", "default route"},
		{dualStack + `route {;to = "x";via = "10.0.0.1";}`, "", "", "isn't a subnet"},
		{`bridge = "br0";cidr = "fd00::/64";gateway = "fe80::1"`, "", "", ""},
		{`bridge = "br0";cidr = "10.0.0.8/32";gateway = "10.9.0.1"`, "", "", ""},
		{dualStack + `on_link = true;gateway = "10.9.0.1";ipv6_gateway = "fd09::1"`, "", "", ""},
		{dualStack + `on_link = true;route {;to = "10.9.0.0/16";via = "10.1.0.1";}`, "", "", ""},
		{dualStack + `gateway = "10.9.0.1"`, "", "", "write on_link = true"},
		{dualStack + `on_link = true;gateway = "fe80::1"`, "", "", "isn't an address in"},
		{dualStack + `on_link = true;gateway = "224.0.0.1"`, "", "", "isn't an address in"},
		{dualStack + `gateway = "10.0.0.1/24"`, "", "", `Write "10.0.0.1": the length`},
		{dualStack, `fixed_ip = "010.000.0.015"`, "", `Write "10.0.0.15", without leading zeros`},
		{`bridge = "br0";cidr = "10.01.0.0/24"`, "", "", `Write "10.1.0.0/24", without leading zeros`},
		{dualStack, `allow = ["dhcp"]`, "", "allow takes dhcp_server"},
		{dualStack, "vlan = 4095", "", "from 1 to 4094"},
		{dualStack, `fixed_ipv6 = "10.0.0.5"`, "", "isn't in fd00::/64"},
		{`bridge = "br0"`, `fixed_ipv6 = "fd00::5"`, "", "has no ipv6_cidr"},
		{dualStack, `extra_ips = ["10.1.0.5"]`, "", "isn't in 10.0.0.0/24"},
		{dualStack, `fixed_ip = "10.0.0.5";extra_ips = ["10.0.0.5"]`, "", "Duplicate extra_ips"},
	} {
		_, diags := load(t, networked(c.network, c.nic, c.instance), Options{})
		var got string
		for _, d := range diags.Errs() {
			got += d.Error() + "\n"
		}
		if !strings.Contains(got, c.says) || c.says == "" && got != "" {
			t.Errorf("%s with %s: got %q, want %q", c.network, c.nic, got, c.says)
		}
	}
}

// An output shows the addresses of the NIC that a block stands for, wherever that is in the record.
func TestOutputsOfShiftedNICs(t *testing.T) {
	blocks := []spec.NIC{{Name: "nic0", Network: "network.b"}, {Name: "nic1", Network: "network.a"}}
	got := withDecidedAddresses(blocks, []DecidedNIC{
		{Name: "nic0", Network: "network.a", FixedIP: "10.0.0.2"},
		{Name: "nic1", Network: "network.b", FixedIP: "10.1.0.2", FixedIPv6: "fd00::2"},
	})
	if got[0].FixedIP != "10.1.0.2" || got[0].FixedIPv6 != "fd00::2" || got[1].FixedIP != "10.0.0.2" ||
		got[0].Name != "nic1" {
		t.Errorf("%+v", got)
	}
}

func TestNetworkSettingsThatGuestsIgnore(t *testing.T) {
	const windows, tap = `properties = { os_type = "windows" }`, `macvtap = "eno1";ipv6_cidr = "fd00::/64"`
	for _, c := range []struct{ network, nic, instance, says string }{
		{dualStack, `extra_ips = ["10.0.0.7"]`, "", ""},
		{dualStack, `extra_ips = ["10.0.0.7"]`, windows, "Windows doesn't set up extra_ips"},
		{dualStack + `on_link = true;gateway = "10.9.0.1"`, "", windows, "Windows doesn't set up these routes"},
		{tap, "", windows, ""},
		{tap, `model = "e1000"`, "", "IPv6 on macvtap needs virtio"},
	} {
		_, diags := load(t, networked(c.network, c.nic, c.instance), Options{})
		var got string
		for _, d := range diags {
			if strings.Contains(d.Summary, "Windows") || strings.Contains(d.Summary, "macvtap") {
				got += d.Summary
			}
		}
		if got != c.says || diags.HasErrors() {
			t.Errorf("%+v: got %v", c, diags)
		}
	}
}

func TestGuestsAreToldValidHostNames(t *testing.T) {
	long, seen := strings.Repeat("a", 53), map[string]bool{}
	for _, name := range []string{
		"web", "a..b", "c-.d", long + "-123456789", long + "-1234567890", long + "-1234567891", long + ".1234567890",
		long + ".12345678901",
	} {
		got := spec.ValidGuestName(name)
		if guestNameProblem(got) != "" || seen[got] || guestNameProblem(name) == "" && got != name {
			t.Errorf("%s becomes %s", name, got)
		}
		seen[got] = true
	}
}
