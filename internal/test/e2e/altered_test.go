//go:build lab

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const altered = `
flavor "own" {
  vcpus = 1
  ram   = "64MiB"
  disk  = "128MiB"
}

network "own" { libvirt_network = "own" }

security_group "db" {
  ingress { protocol = "icmp" }
  ingress {
    protocol    = "tcp"
    ports       = [22, 443]
    cidr_blocks = ["10.0.0.0/8", "0.0.0.0/0", "2001:DB8::/32", "10.1.2.3/32"]
  }
  ingress {
    protocol    = "112"
    cidr_blocks = ["10.0.0.0/8", "::/0"]
  }
}

instance "db" {
  security_groups = [security_group.db]

  flavor = flavor.own
  image  = image.linux
  pool   = pool.local
  nic { network = network.own }
  backup {
    interval = "24h"
    folder   = "backups"
  }
}
`

// runAdvisedVirsh runs the virsh commands that end a line of r.
func (f *fleet) runAdvisedVirsh(r result) {
	f.t.Helper()
	line := regexp.MustCompile(`virsh -c .*`).FindString(r.stderr + r.stdout)
	if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil || line == "" {
		f.t.Fatalf("%s advises %q: %v\n%s", r.command, line, err, out)
	}
}

// TestAlteredBesideTheDefinition changes a guest's network, disk and image by hand, and follows the advice.
func TestAlteredBesideTheDefinition(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	f := newCounterFleet(t, 1, altered)
	f.write("own.xml", `<network><name>own</name><bridge name="virbr7" stp="off"/></network>`)
	f.lab.Virsh("kvm1", "net-create", filepath.Join(f.dir, "own.xml"))
	f.apply()
	isSeen := func() { t.Helper(); f.run("status", "-detailed-exitcode").exits(2) }
	isClean := func() { t.Helper(); f.run("status", "-detailed-exitcode").ok() }

	isSeen()
	f.run("doctor").says("net-autostart own")
	f.runAdvisedVirsh(f.run("plan").says("is transient"))
	isClean()

	domain := f.instance(db).Domain
	f.lab.Virsh("kvm1", "blockresize", domain, "vda", "100M")
	f.runAdvisedVirsh(f.run("plan").says("was shrunk"))
	isClean()

	filter := regexp.MustCompile(`np-\S+`).FindString(f.lab.Virsh("kvm1", "nwfilter-list"))
	f.run("doctor").neverSays("other rules")
	f.lab.Exec("kvm1", "sh", "-c",
		"virsh nwfilter-dumpxml "+filter+" | sed s/drop/accept/ | virsh nwfilter-define /dev/stdin")
	f.run("doctor").says("other rules")

	f.lab.Exec("kvm1", "sh", "-c", fmt.Sprintf("cd %s && rm np-image-* *-config-*", f.lab.Hosts[0].Local.Inside))
	isSeen()
	f.run("doctor").says("can't start without")
	f.run("reboot", db, "-hard", "-auto-approve").ok().says("put back")
	f.run("doctor").neverSays("other rules")
	isClean()

	f.lab.Virsh("kvm1", "blockresize", domain, "vda", "200M")
	isSeen()
	f.writeTo(db, 0, "write -P 7 190M 1M")
	f.run("backup", db, "-auto-approve").ok()
	f.run("restore", db, "-auto-approve").ok()
	f.run("plan").says(`disk = "200MiB"`)
	f.edit("instances.np.hcl", "128MiB", "200MiB")
	f.apply()
	isClean()
	f.lab.Exec("kvm1", "qemu-io", "-U", "-r", "-c", "read -P 7 190M 1M", f.disksOf(db)["vda"])
}
