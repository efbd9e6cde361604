//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const lostWithItsHost = `
volume "data" {
  size = "32MiB"
  pool = pool.local
}

instance "db" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  shutdown_timeout = "1s"
  host             = host.kvm["1"]
  nic { network = network.lan }
  attach { volume = volume.data }
  backup {
    interval = "24h"
    pool     = pool.shared
  }
}
`

// mark has a guest write a pattern to the end of the first 16 MiB of disks, and flush it.
func (f *fleet) mark(address, pattern string, disks ...int) {
	for _, n := range disks {
		f.writeTo(address, n, "write -P "+pattern+" 15M 64k")
		f.writeTo(address, n, "flush")
	}
}

// hasMark checks that devices of a guest hold what mark has written.
func (f *fleet) hasMark(address, pattern string, devices ...string) {
	f.t.Helper()
	files, host := f.disksOf(address), f.instance(address).HostName
	for _, dev := range devices {
		f.lab.Exec(host, "qemu-io", "-r", "-U", "-c", "read -P "+pattern+" 15M 64k", files[dev])
	}
}

// TestRestoresOnTheWorstDay takes an adopted guest back to a snapshot. Then its host dies, and it and a guest with a
// volume come back on another. When the host returns, reverts give both what they wrote after their backups.
func TestRestoresOnTheWorstDay(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const old, db = "instance.old", "instance.db"
	f := newCounterFleet(t, 3, adoptedWithBackups+lostWithItsHost)
	definition := filepath.Join(f.lab.Shared.Outside, "old.xml")
	if err := os.WriteFile(definition, []byte(madeByHand), 0o644); err != nil {
		t.Fatal(err)
	}
	f.lab.Exec("kvm1", "sh", "-ec", `cd /var/lib/libvirt; mkdir a b c; truncate -s 128M a/old.img
		head -c 1M /dev/urandom >c/base; qemu-img create -f qcow2 -F raw -b ../c/base b/top 16M`)
	f.lab.Virsh("kvm1", "define", definition)
	f.lab.Virsh("kvm1", "start", "old")
	f.apply()
	f.edit("instances.np.hcl", `host             = host.kvm["1"]`, "")
	f.mark(old, "1", 0, 1)
	f.mark(db, "1", 1)
	f.run("backup", old, db).ok()
	f.run("snapshot", "-all-disks=false", "-name", "pre", old).ok()
	f.mark(old, "2", 0, 1)
	f.mark(db, "2", 1)
	f.run("restore", old, "-snapshot", "pre", "-auto-approve").ok()
	f.hasMark(old, "1", "vda")
	f.run("revert", old, "-auto-approve").ok()
	f.hasMark(old, "2", "vda", "vdb")

	before, root := f.instance(db), f.disksOf(db)["vda"]
	f.hurry()
	f.lab.KillHost("kvm1")
	f.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain" : "active"`,
		`each.key == "1" ? "fenced" : "active"`)
	f.apply().says("novaplan restore")
	f.run("restore", old, "-auto-approve").ok()
	f.run("restore", db, "-auto-approve").ok()
	f.hasMark(old, "1", "vda", "vdb")
	f.hasMark(db, "1", "vdb")
	if now := f.instance(db); now.UUID != before.UUID || now.NICs[0].MAC != before.NICs[0].MAC ||
		now.NICs[0].IP != before.NICs[0].IP {
		t.Errorf("it was %+v and is %+v", before, now)
	}

	f.lab.StartLibvirtd("kvm1")
	f.edit("hosts.np.hcl", `"fenced"`, `"active"`)
	f.apply()
	if list := f.lab.Virsh("kvm1", "list", "--all", "--name"); strings.TrimSpace(list) != "" {
		t.Errorf("kvm1 still has %s", list)
	}
	f.run("revert", db, "-auto-approve").ok().says("is copied from")
	f.hasMark(db, "2", "vdb")
	if chain := f.lab.Exec(f.instance(db).HostName, "qemu-img", "info", "-U", "--backing-chain",
		f.disksOf(db)["vda"]); !strings.Contains(chain, "np-image-") || strings.Contains(chain, root) {
		t.Errorf("its root disk is no copy that stands on the image:\n%s", chain)
	}
	f.run("revert", old, "-auto-approve").ok().says("is copied from")
	f.hasMark(old, "2", "vda", "vdb")
	// On kvm1, vdb stood on a file whose data its copy must have.
	f.lab.Exec("kvm1", "cp", "/var/lib/libvirt/c/base", "/srv/shared/base")
	f.lab.Exec(f.instance(old).HostName, "sh", "-ec", `qemu-img convert -U -O raw "$0" /srv/shared/reverted
		cmp -n 1M /srv/shared/base /srv/shared/reverted`, f.disksOf(old)["vdb"])
	f.settled()
}
