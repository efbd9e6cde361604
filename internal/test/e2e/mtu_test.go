//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// overlayGuest is a domain of Nova with a port of Neutron. Its arguments are a digit and an MTU. It has no disk.
const overlayGuest = `<domain type="qemu"><name>instance-0000002%[1]d</name><memory unit="MiB">32</memory>
<metadata><nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1"><nova:name>g%[1]d</nova:name>
<nova:ports><nova:port uuid="3c9e41d%[1]d-52aa-4000-8000-00000000002a">
<nova:ip type="fixed" address="198.51.100.1%[1]d" ipVersion="4"/></nova:port></nova:ports></nova:instance></metadata>
<os><type machine="pc">hvm</type></os><devices><interface type="ethernet"><mac address="fa:16:3e:00:00:2%[1]d"/>
<model type="virtio"/><driver name="qemu"/><mtu size="%[2]d"/><target dev="tap3c9e41d%[1]d-52"/></interface></devices>
</domain>`

// TestGuestsLeaveTheMTUOfBridges brings guests to bridges with another MTU in each way, and follows the advice.
func TestGuestsLeaveTheMTUOfBridges(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 2), dir: t.TempDir(), config: t.TempDir()}
	for i, mtu := range []int{1442, 1442, 1442, 9000, 1500} {
		f.lab.Exec("kvm1", "sh", "-ec", `echo "$1" | virsh define /dev/stdin; virsh start "$2"`, "-",
			fmt.Sprintf(overlayGuest, i, mtu), fmt.Sprint("instance-0000002", i))
	}
	hasMTU := func(host, device string, want int) {
		t.Helper()
		got := f.lab.Exec(host, "ip", "-o", "link", "show", device)
		if !strings.Contains(got, fmt.Sprint("mtu ", want)) {
			t.Fatalf("%s of %s should have the MTU %d: %s", device, host, want, got)
		}
	}
	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI+","+f.lab.Hosts[1].URI, "-nova-compute-off",
		"-network", "br0=198.51.100.0/24").ok().says("has the MTU 1500 on br0", "migrate -cold instance.g0")
	for _, label := range []string{"g0", "g1", "g3"} { // They don't answer a request to shut down.
		f.editBlock(label, `flavor\.[\w-]+`, "$0\n  shutdown_timeout = \"1s\"")
	}
	f.run("apply", "-auto-approve").ok().says("instance.g0 has the MTU 1442, but br0")

	f.run("migrate", "-auto-approve", "instance.g4").ok()
	f.run("drain", "-auto-approve", "kvm1").exits(1).says("migrate -cold instance.g0")
	for _, address := range []string{"instance.g0", "instance.g3"} {
		f.run("migrate", "-auto-approve", address).exits(1).says("has the MTU 1500 on br0", "migrate -cold "+address)
		f.run("migrate", "-auto-approve", "-cold", address).ok().says("gets the MTU 1500 of br0 on kvm2")
		hasMTU("kvm2", "br0", 1500)
	}
	f.run("migrate", "-auto-approve", "instance.g0").ok()
	f.run("reboot", "-auto-approve", "-hard", "instance.g1").ok()
	if got := f.lab.Virsh("kvm1", "dumpxml", "instance-00000021"); !strings.Contains(got, "bridge='br0'") {
		t.Fatalf("it hasn't come to the bridge:\n%s", got)
	}
	hasMTU("kvm1", "br0", 1500)

	// A running guest's tap would bring the MTU of its old bridge to a new one.
	for _, h := range f.lab.Hosts {
		f.lab.Exec(h.Name, "sh", "-ec", "ip link add jumbo type bridge; ip link set jumbo up; "+
			"ip link add uplink mtu 9000 type veth peer name end; ip link set uplink master jumbo")
	}
	f.editSpec(`bridge\s*= "br0"`, `bridge = "jumbo"`)
	f.run("apply", "-auto-approve")
	f.run("plan").says("instance.g0 is plugged into br0, not jumbo, until it starts")
	f.run("reboot", "-auto-approve", "-hard", "instance.g4").ok()
	hasMTU("kvm1", "jumbo", 9000)
	hasMTU("kvm2", "jumbo", 9000)
	if got := f.lab.Virsh("kvm2", "domiflist", f.instance("instance.g4").Domain); !strings.Contains(got, "jumbo") {
		t.Fatalf("after a restart it has\n%s", got)
	}
	f.editSpec(`bridge = "jumbo"`, `bridge = "br0"`)

	// With a pinned bridge, and the MTU in the network's block, a guest moves live.
	f.lab.Exec("kvm2", "sh", "-ec", "ip link set br0 mtu 1499; ip link set br0 mtu 1500")
	f.editSpec(`bridge\s*= "br0"`, "$0\n  mtu = 1442")
	f.run("apply", "-auto-approve").says("network.br0 has the MTU 1442, but br0")
	f.run("migrate", "-auto-approve", "instance.g2").ok()
	hasMTU("kvm2", "br0", 1500)
}
