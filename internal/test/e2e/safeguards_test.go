//go:build lab

package e2e

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestSafeguardsOfHosts: plans read what libvirt doesn't show, and the commands that they advise mend it.
func TestSafeguardsOfHosts(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const sysctl, folder = "/proc/sys/net/bridge/bridge-nf-call-iptables", "/var/lib/libvirt/media"
	f := newCounterFleet(t, 1, `security_group "web" {}`+
		strings.Replace(alone, "nic {", "security_groups = [security_group.web]\n  # device\n  nic {", 1))
	on := func(script string) { f.lab.Exec("kvm1", "sh", "-ec", script) }

	on("echo 0 >" + sysctl)
	f.run("apply", "-auto-approve").exits(1).says("IPv4 traffic bypasses security groups")
	on("echo 1 >/sys/class/net/br0/bridge/nf_call_iptables")
	f.apply()
	f.settled()
	on("echo 0 >/sys/class/net/br0/bridge/nf_call_iptables")
	f.run("status").says("bridge-nf-call-iptables is off")
	f.run("reboot", "-hard", "-auto-approve", onLocal).ok()
	on("echo 1 >" + sysctl)
	f.settled()

	mend := "mount -o rbind,nosuid,nodev " + folder + " " + folder
	on("mkdir " + folder)
	f.edit("instances.np.hcl", "# device", `device "media" { folder = "`+folder+`" }`)
	f.run("apply", "-auto-approve").exits(1).says("can plant a setuid program", mend)
	on(mend + "; mkdir " + folder + "/below; mount -t tmpfs none " + folder + "/below")
	f.run("apply", "-auto-approve").exits(1).says("below isn't mounted nosuid")
	on("mount -o remount,bind,nosuid,nodev " + folder + "/below")
	f.apply()
	on("umount -R " + folder)
	f.run("status").says("can plant a setuid program")
	f.edit("instances.np.hcl", folder+`" }`, folder+"\"\n allow_setuid = true\n}")
	f.edit("instances.np.hcl", `"media" {`, "\"media\" {\n")
	f.apply().says("allow_setuid")
	f.run("status").neverSays("can plant")
}

// TestOlderDisplayMovesToASocket: the next start may be the host's own, so an apply changes the definition before.
func TestOlderDisplayMovesToASocket(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, alone)
	f.apply()
	domain := strings.TrimSpace(f.lab.Virsh("kvm1", "list", "--name"))
	f.lab.Exec("kvm1", "sh", "-ec", `virsh dumpxml --inactive "$0" | grep -v npbase |
		sed "s|<listen type='socket'/>|<listen type='address' address='127.0.0.1'/>|; s|<graphics |&autoport='yes' |" |
		virsh define /dev/stdin; virsh destroy "$0"; virsh start "$0"`, domain)
	f.display(onLocal)
	f.write("more.np.hcl", `security_group "any_edit" {}`)
	f.apply()
	if text := f.lab.Virsh("kvm1", "dumpxml", "--inactive", domain); strings.Contains(text, "127.0.0.1") {
		t.Errorf("its next start would open a port:\n%s", text)
	}
	f.settled()
}
