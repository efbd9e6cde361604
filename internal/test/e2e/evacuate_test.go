//go:build lab

package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

var markerLine = regexp.MustCompile(`data: boots=\d+ marker=(\S+)`)

// marker waits for a guest to boot and returns the random word that it wrote to its disk at first boot.
func (f *fleet) marker(address string) string {
	f.t.Helper()
	f.ticks(address)
	in := f.instance(address)
	log, err := os.ReadFile(f.lab.SerialLog(in.HostName, in.Domain))
	if err != nil {
		f.t.Fatal(err)
	}
	found := markerLine.FindAllStringSubmatch(string(log), -1)
	if len(found) == 0 {
		f.t.Fatalf("%s says nothing of its disk:\n%s", address, log)
	}
	return found[len(found)-1][1]
}

// TestDeadHost powers off a host and declares it dead. Its guest boots on another host from the same disk, with its
// UEFI variables. When the host returns, it starts nothing and its stale definition is removed. The guest is then
// terminated and undeleted, again with the same disk.
func TestDeadHost(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const guest = `
instance "vm" {
  flavor           = flavor.uefi
  image            = image.uefi
  pool             = pool.shared
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`
	// This instance allows its disks to be lost with its host.
	const expendable = `
instance "web" {
  flavor           = flavor.tiny
  image            = image.counter
  pool             = pool.local
  same_host        = [instance.vm]
  on_host_loss     = "rebuild"
  on_poweroff      = "leave"
  trash_retention  = "1s"
  shutdown_timeout = "1s"
  nic { network = network.lan }
}
`
	f := newLinuxFleet(t, 2, guest)
	f.uefi()
	f.counter()
	f.write("web.np.hcl", expendable)
	f.apply()
	local := func(address string) bool { return address == "instance.web" }
	before, disk := f.instance("instance.vm"), f.marker("instance.vm")
	f.hears(f.log("instance.vm"), `firmware: uefi`)
	dead, web := before.HostName, f.marker("instance.web")

	f.hurry()
	f.lab.KillHost(dead)
	f.run("plan").ok().says("doesn't answer", "left alone")
	f.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain" : "active"`,
		`"kvm${each.key}" == "`+dead+`" ? "fenced" : "active"`)
	f.run("plan").ok().says("!!>", "-/+", "is fenced")
	f.apply()
	after := f.instance("instance.vm")
	if after.HostName == dead || after.UUID != before.UUID {
		t.Errorf("it was %+v and is %+v", before, after)
	}
	if now := f.marker("instance.vm"); now != disk {
		t.Errorf("its disk was %s and is %s", disk, now)
	}
	if now := f.marker("instance.web"); now == web || f.instance("instance.web").HostName == dead {
		t.Errorf("web has the disk %s still, or the host", now)
	}
	f.settled()

	f.lab.StartLibvirtd(dead)
	if list := f.lab.Virsh(dead, "list", "--all"); !strings.Contains(list, "shut off") ||
		strings.Contains(list, "running") {
		t.Errorf("on %s when it is back:\n%s", dead, list)
	}
	f.edit("hosts.np.hcl", `"fenced"`, `"active"`)
	f.run("plan").ok().says("an old definition of instance.vm is left on " + dead)
	f.apply()
	time.Sleep(time.Second) // The retention of web's old disk begins only now.
	f.apply()
	f.settled()
	f.whole(local, "instance.vm", "instance.web")

	// Terminated by mistake, it comes back with its disk.
	f.edit("web.np.hcl", "same_host        = [instance.vm]", "")
	f.write("instances.np.hcl", "")
	f.apply()
	f.run("undelete", "instance.vm").exits(1).says("instance.vm is not in the spec", `instance "vm" {`)
	f.write("instances.np.hcl", guest)
	f.run("undelete", "instance.vm").ok()
	if now := f.marker("instance.vm"); now != disk {
		t.Errorf("its disk was %s when it was terminated, and is %s", disk, now)
	}
	f.settled()
	f.whole(local, "instance.vm", "instance.web")

	// A guest that powers off stays off if its block says so.
	off := f.instance("instance.web")
	f.lab.Virsh(off.HostName, "destroy", off.Domain)
	f.run("plan", "-detailed-exitcode").ok().says("No changes, but not every guest is as the spec says",
		"instance.web should run, but is off")
}
