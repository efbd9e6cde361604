//go:build lab

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// libvirt doesn't reconnect a guest whose bridge or network is made again. The item lasts until the advice is followed.
func TestGuestsOfRemadeNetworks(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	guests, blocks := []string{"bridged", "virtual"}, ""
	for _, name := range guests {
		blocks += fmt.Sprintf(guardedGuest, name,
			"pool = pool.local\nshutdown_timeout = \"1s\"\nnic { network = network."+name+" }")
	}
	f := newCounterFleet(t, 1, blocks)
	f.write("remade.np.hcl", `network "bridged" { bridge = "br1" }
network "virtual" { libvirt_network = "island" }
`)
	onHost := func(script string) { f.lab.Exec("kvm1", "sh", "-ec", script) }
	const makeAll = "ip link add br1 up type bridge; virsh net-start island"
	onHost("echo '<network><name>island</name></network>' | virsh net-define /dev/stdin; virsh net-autostart island")
	onHost(makeAll)
	f.apply()
	f.run("status", "-detailed-exitcode").ok()

	onHost("ip link del br1; virsh net-destroy island; " + makeAll)
	for _, name := range guests {
		r := f.run("status", "-detailed-exitcode").exits(2).says("instance." + name + ": it runs, but is cut off")
		if name == "bridged" {
			onHost(regexp.MustCompile(`ip link set \S+ master br1`).FindString(r.stdout))
		} else {
			f.follow(r, "^reboot instance."+name).ok()
		}
	}
	f.run("status", "-detailed-exitcode").ok()
	for _, bridge := range []string{"br1", "virbr0"} {
		onHost("ip link show master " + bridge + " | grep vnet")
	}
}

func TestFrozenQEMUNeedsAttention(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guardedGuest, "db", "pool = pool.local"))
	f.apply()
	f.lab.Exec("kvm1", "sh", "-c", `kill -STOP "$(cat "/run/libvirt/qemu/$0.pid")"`, f.instance("instance.db").Domain)
	var r result
	f.until(func() bool { r = f.run("status"); return strings.Contains(r.stdout, "its QEMU doesn't answer") })
	f.follow(r, "^reboot").ok()
	f.run("status", "-detailed-exitcode").ok()
}
