//go:build lab

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// appliance declares a guest that drops what its config drive says about the network, asks DHCP, and reports each
// lease. Its security group lets nothing in.
const appliance = `
security_group "closed" {}

instance "%s" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  security_groups  = [security_group.closed]
  nic {
    network  = network.served
    fixed_ip = "%s"
  }
  user_data = <<-EOT
    #!/bin/sh
    cat >/tmp/lease <<'END'
    #!/bin/sh
    [ $1 != deconfig ] || exec ip -4 addr flush dev eth0
    [ -n "$ip" ] && ip addr replace $ip/$mask dev eth0 &&
      echo "dhcp: $1 $ip/$mask name=$hostname router=$router dns=$dns mtu=$mtu routes=$staticroutes end" >/dev/console
    END
    chmod +x /tmp/lease
    udhcpc -f -t 0 -T 1 -O staticroutes -O mtu -s /tmp/lease
  EOT
}
`

// leases waits until a guest reports a lease, and compares it.
func (f *fleet) leases(serial *labtest.Serial, event, want string) {
	f.t.Helper()
	if line := f.hears(serial, "dhcp: "+event+" .* end"); !strings.Contains(line, want) {
		f.t.Fatalf("want a lease with %q, got %s", want, line)
	}
}

// keepsItsAddressThroughADrain drains a guest's host, and has the guest renew its lease and then ask from scratch.
func (f *fleet) keepsItsAddressThroughADrain(address, want string) {
	f.t.Helper()
	before, from := f.ticks(address), f.instance(address).HostName
	f.drain(strings.TrimPrefix(from, "kvm"))
	f.apply()
	f.settled()
	in, serial := f.instance(address), f.serial(address)
	if in.HostName == from {
		f.t.Fatalf("%s is still on %s", address, from)
	}
	f.lab.Type(in.HostName, in.Domain, "ip neigh flush dev eth0; killall -USR1 udhcpc")
	f.leases(serial, "renew", want)
	f.lab.Type(in.HostName, in.Domain, "killall -USR2 udhcpc; sleep 1; killall -USR1 udhcpc")
	f.leases(serial, "bound", want)
	f.ranOn(before)
}

// TestDHCPFromDnsmasq has two servers answer from one file, as those on the members of a cluster do.
func TestDHCPFromDnsmasq(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, "")
	f.write("served.np.hcl", fmt.Sprintf(`
network "served" {
  physical_network = "lan"
  cidr             = "%[1]s.0/24"
  allocation_pool  = ["%[1]s.200", "%[1]s.209"]
  gateway          = "%[1]s.1"
  dns              = ["%[1]s.53"]
  mtu              = 1400
  dhcp             = "dnsmasq"
  route {
    to  = "192.0.2.0/24"
    via = "%[1]s.9"
  }
}`, f.subnet()))
	ip := f.subnet() + ".200"
	f.write("instances.np.hcl", fmt.Sprintf(appliance, "ignore", ip)) // The name is a keyword of dnsmasq.
	f.apply()
	for _, number := range []string{"2", "3"} {
		_, err := f.lab.Do(t.Context(), "dhcp", filepath.Join(f.dir, ".novaplan/dhcp/served.conf"), number)
		f.must(err)
	}
	want := fmt.Sprintf("%[2]s/24 name=ignore router=%[1]s.1 dns=%[1]s.53 mtu=1400 "+
		"routes=0.0.0.0/0 %[1]s.1 192.0.2.0/24 %[1]s.9 end", f.subnet(), ip)
	f.leases(f.log("instance.ignore"), "bound", want)
	f.keepsItsAddressThroughADrain("instance.ignore", want)

	// The lease has a day left when its address goes to another guest.
	f.write("instances.np.hcl", "")
	f.apply()
	f.write("instances.np.hcl", fmt.Sprintf(appliance, "next", ip))
	f.edit("served.np.hcl", ".53", ".54")
	f.apply()
	f.leases(f.log("instance.next"), "bound", fmt.Sprintf("%[2]s/24 name=next router=%[1]s.1 dns=%[1]s.54", f.subnet(), ip))
}

// natNetwork has an entry that somebody else made, with the name of our guest.
const natNetwork = `<network><name>nat</name><bridge name="virbr7" stp="off"/>
<ip address="192.168.77.1" netmask="255.255.255.0"><dhcp><range start="192.168.77.100" end="192.168.77.199"/>
<host mac="52:54:00:00:00:01" name="box" ip="192.168.77.9"/></dhcp></ip></network>`

func TestDHCPInALibvirtNetwork(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, fmt.Sprintf(appliance, "box", "192.168.77.20"))
	f.patience = 2 * patience // An apply waits for a lease to end.
	f.write("nat.xml", natNetwork)
	hosts := []string{"kvm1", "kvm2"}
	for _, host := range hosts {
		f.lab.Virsh(host, "net-define", filepath.Join(f.dir, "nat.xml"))
		f.lab.Virsh(host, "net-start", "nat")
		f.lab.Virsh(host, "net-autostart", "nat")
	}
	// hasEntries compares our entries on all hosts, running and stored, and looks for the other one.
	hasEntries := func(want ...string) {
		t.Helper()
		for _, flags := range [][]string{{"net-dumpxml", "nat"}, {"net-dumpxml", "nat", "--inactive"}} {
			var got []string
			for _, host := range hosts {
				text := f.lab.Virsh(host, flags...)
				if !strings.Contains(text, "<host mac='52:54:00:00:00:01' name='box' ip='192.168.77.9'/>") {
					t.Fatalf("%s has lost the entry that was there:\n%s", host, text)
				}
				for _, m := range regexp.MustCompile(`name='(\w+)\S+novaplan' ip='(\S+)'`).FindAllStringSubmatch(text, -1) {
					got = append(got, host+" "+m[1]+" "+m[2])
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%v: entries %q, want %q", flags, got, want)
			}
		}
	}
	f.write("served.np.hcl", `
network "served" {
  libvirt_network = "nat"
  cidr            = "192.168.77.0/24"
  dhcp            = "libvirt"
}`)
	f.apply()
	const want = "192.168.77.20/24 name=box "
	f.leases(f.log("instance.box"), "bound", want)
	f.keepsItsAddressThroughADrain("instance.box", want)
	host := f.instance("instance.box").HostName
	hasEntries(host + " box 192.168.77.20")

	f.write("instances.np.hcl", "")
	f.apply()
	hasEntries()
	f.write("instances.np.hcl", fmt.Sprintf(appliance, "next", "192.168.77.20"))
	f.apply()
	f.leases(f.log("instance.next"), "bound", "192.168.77.20/24 name=next ")

	f.edit("served.np.hcl", `dhcp            = "libvirt"`, "")
	f.apply()
	hasEntries()
	f.edit("served.np.hcl", "cidr ", "dhcp = \"libvirt\"\ncidr ")
	f.apply()
	hasEntries(host + " next 192.168.77.20")

	f.edit("instances.np.hcl", "192.168.77.20", "192.168.77.9")
	f.apply().says("an entry that novaplan didn't make")
	hasEntries()
}

// TestDHCPForAnAdoptedGuest serves a guest that has no config drive at all.
func TestDHCPForAnAdoptedGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 1, "")
	serial := f.lab.Boot("kvm1", labtest.Guest{Name: "old"})
	f.lab.Virsh("kvm1", "destroy", "old")
	f.lab.Virsh("kvm1", "detach-disk", "old", "vdb", "--config")
	f.lab.Virsh("kvm1", "start", "old")
	f.edit("hosts.np.hcl", "allocation_pool", "dhcp = \"dnsmasq\"\nallocation_pool")
	f.write("instances.np.hcl", fmt.Sprintf(`
flavor "old" {
  vcpus = 1
  ram   = "128MiB"
  disk  = 0
}
instance "old" {
  adopt { uuid = %q }
  flavor = flavor.old
  nic {
    network  = network.lan
    fixed_ip = "%s.150"
  }
}`, strings.TrimSpace(f.lab.Virsh("kvm1", "domuuid", "old")), f.subnet()))
	f.apply()
	_, err := f.lab.Do(t.Context(), "dhcp", filepath.Join(f.dir, ".novaplan/dhcp/lan.conf"))
	f.must(err)
	f.hears(serial, "identity: name=unnamed")
	f.hears(serial, "ready after")
	f.lab.Type("kvm1", "old", "ip link set eth0 up; udhcpc -f -q -t 0 -T 1 -s /bin/true")
	f.hears(serial, "lease of "+f.subnet()+".150 obtained")
}
