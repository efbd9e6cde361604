//go:build lab

package e2e

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const rolled = `
instance "web" {
  count  = 3
  flavor = flavor.tiny
  image  = image.linux
  pool   = count.index == 0 ? pool.local : pool.shared
  nic { network = network.lan }
}
`

// TestRoll reboots three hosts under running guests. On the way, libvirt is restarted without a reboot, the command is
// killed while a host is down, and that host comes back without its bridge.
func TestRoll(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newFleet(t, rolled) // A counter guest may use too little processor time to measure.
	script, err := filepath.Abs("../../../examples/lab/lab")
	if err != nil {
		t.Fatal(err)
	}
	f.env = []string{"LAB=" + script, "NAME=" + f.lab.Name}
	lab := func(command string) string { return `"$LAB" ` + command + ` -name "$NAME" "$HOST"; ` }
	f.apply()
	before := f.ticks("instance.web[0]", "instance.web[1]", "instance.web[2]")

	p := f.begin("roll", "-auto-approve", "-run", lab("stop-host")+lab("start-host"))
	p.says("kvm1 has not rebooted")
	p.signal(syscall.SIGINT)
	p.wait().exits(130).says("stopped after 0 of 3 hosts")

	p = f.begin("roll", "-auto-approve", "-run", lab("kill-host"))
	p.says("kvm1 doesn't answer")
	p.signal(syscall.SIGKILL)
	p.wait()
	rename := func(from, to string) {
		f.lab.Exec("kvm1", "sh", "-c", "ip link set $0 down && ip link set $0 name $1 && ip link set $1 up", from, to)
	}
	f.lab.StartLibvirtd("kvm1")
	rename("br0", "br9")

	p = f.begin("roll", "-auto-approve", "-run", lab("kill-host")+lab("start-host")+"exit 255")
	p.says("kvm1 has come back without network lan")
	rename("br9", "br0")
	p.wait().ok().says("kvm2 is back and healthy", "kvm3 is back and healthy", "3 hosts serviced")
	f.ranOn(before)
	f.settled()

	var plan wire.Plan
	decode(t, f.run("rebalance", "-by", "load", "-dry-run", "-json").ok().stdout, &plan)
	for _, h := range plan.Balance.Hosts {
		if h.Before.Instances != 1 || h.Before.Memory <= 0 || h.Before.CPU <= 0 {
			t.Errorf("%+v, want one guest with its load", h)
		}
	}
}
