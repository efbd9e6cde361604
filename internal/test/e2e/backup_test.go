//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const withBackups = `
volume "data" {
  size = "32MiB"
  pool = pool.shared
}

instance "db" {
  state            = "running"
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  shutdown_timeout = "1s"
  nic { network = network.lan }
  attach { volume = volume.data }
  backup {
    interval = "24h"
    folder   = "%s"
  }
}
`

// disksOf returns the files of an instance's disks by their device names.
func (f *fleet) disksOf(address string) map[string]string {
	in, all := f.instance(address), map[string]string{}
	list := f.lab.Virsh(in.HostName, "domblklist", in.Domain)
	for _, m := range regexp.MustCompile(`(vd.) +(/\S+)`).FindAllStringSubmatch(list, -1) {
		all[m[1]] = m[2]
	}
	return all
}

// writeTo has QEMU write to the n-th virtio disk of an instance, as its guest would.
func (f *fleet) writeTo(address string, n int, command string) {
	in := f.instance(address)
	f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp",
		fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "%s"`, n, command))
}

// kindsOfBackups returns "full" or "incremental" for each backup, the oldest first.
func (f *fleet) kindsOfBackups() string {
	list := f.run("backup", "list").ok().stdout
	f.t.Log(list)
	return strings.Join(regexp.MustCompile(`full|incremental`).FindAllString(list, -1), " ")
}

// TestBackupsComeBackInAnotherFleet backs up a running guest three times, with writes and a live migration between.
func TestBackupsComeBackInAnotherFleet(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	const db = "instance.db"
	folder := t.TempDir()
	f := newCounterFleet(t, 3, "")
	f.use("e2e", "12", fmt.Sprintf(withBackups, folder))
	f.apply()
	before := f.ticks(db)
	f.writeTo(db, 1, "write -P 1 0 4M")
	f.run("backup", db).ok()
	f.writeTo(db, 1, "write -P 2 1M 64k")
	f.writeTo(db, 1, "write -z 2M 1M")
	f.run("backup", db).ok()
	f.writeTo(db, 1, "write -P 3 30M 4k")
	f.run("migrate", db).ok()
	f.writeTo(db, 1, "write -P 4 31M 4k")
	f.run("backup", db).ok()
	f.ranOn(before)
	if got := f.kindsOfBackups(); got != "full incremental incremental" {
		t.Errorf("the backups are %s", got)
	}
	f.run("backup", "verify").ok()
	f.writeTo(db, 1, "flush")

	other := &fleet{t: t, lab: f.lab, dir: t.TempDir(), config: t.TempDir(), image: f.image}
	other.use("other", "3", "")
	other.apply()
	other.run("restore", db, "-from", folder, "-pool", "local", "-auto-approve").ok()
	other.settled()
	restored := other.disksOf(db)["vdb"]
	f.lab.Exec("kvm3", "qemu-img", "compare", "-U", f.disksOf(db)["vdb"], restored)
	f.lab.Exec("kvm3", "qemu-io", "-r", "-c", "read -P 1 0 1M", "-c", "read -P 2 1M 64k", "-c", "read -P 0 2M 1M",
		"-c", "read -P 3 30M 4k", "-c", "read -P 4 31M 4k", restored)
	f.edit("instances.np.hcl", `"running"`, `"stopped"`)
	f.apply()
	other.edit("restored-db.np.hcl", `"stopped"`, `"running"`)
	other.apply()
	if got := other.ticks(db)[db]; got.Boots != before[db].Boots+1 {
		t.Errorf("the restored root disk has booted %d times, the original %d", got.Boots, before[db].Boots)
	}
}

const madeByHand = `<domain type="qemu"><name>old</name><uuid>0b0b0b0b-0000-4000-8000-000000000001</uuid>
<memory unit="MiB">128</memory><vcpu>1</vcpu><os><type arch="x86_64">hvm</type></os><devices>
<disk type="file" device="disk"><driver type="raw"/><source file="/var/lib/libvirt/a/old.img"/>
<target dev="vda" bus="virtio"/></disk>
<disk type="file" device="disk"><driver type="qcow2"/><source file="/var/lib/libvirt/b/top"/>
<target dev="vdb" bus="virtio"/></disk></devices></domain>`

const adoptedWithBackups = `
instance "old" {
  adopt { uuid = "0b0b0b0b-0000-4000-8000-000000000001" }
  state            = "running"
  flavor           = flavor.tiny
  shutdown_timeout = "1s"
  backup {
    interval = "24h"
    pool     = pool.shared
  }
}
`

// TestAdoptedGuestIsRestored uses a guest with a raw root disk, and a data disk on a file in another folder.
func TestAdoptedGuestIsRestored(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const old = "instance.old"
	f := newCounterFleet(t, 1, adoptedWithBackups)
	if err := os.WriteFile(filepath.Join(f.lab.Shared.Outside, "old.xml"), []byte(madeByHand), 0o644); err != nil {
		t.Fatal(err)
	}
	f.lab.Exec("kvm1", "sh", "-ec", `cd /var/lib/libvirt; mkdir a b c; truncate -s 128M a/old.img
		head -c 1M /dev/urandom >c/base; qemu-img create -f qcow2 -F raw -b ../c/base b/top 16M`)
	f.lab.Virsh("kvm1", "define", filepath.Join(f.lab.Shared.Outside, "old.xml"))
	f.lab.Virsh("kvm1", "start", "old")
	f.apply()
	f.writeTo(old, 0, "write -P 1 1M 1M")
	f.run("backup", old).ok()
	f.writeTo(old, 1, "write -P 2 2M 1M")
	f.edit("instances.np.hcl", `"running"`, `"stopped"`)
	f.apply()
	f.run("backup", old).ok()
	f.run("snapshot", "-all-disks=false", "-name", "raw", old).ok()
	if got := f.kindsOfBackups(); got != "full incremental" {
		t.Errorf("the backups are %s", got)
	}
	was := f.disksOf(old)
	f.lab.Exec("kvm1", "qemu-img", "compare", was["vda"], f.status().Snapshots[0].Path)

	f.run("restore", old, "-auto-approve").ok()
	for dev, now := range f.disksOf(old) {
		if f.lab.Exec("kvm1", "qemu-img", "compare", was[dev], now); now == was[dev] {
			t.Errorf("%s is still %s", dev, now)
		}
	}
	if xml := f.lab.Virsh("kvm1", "dumpxml", "old"); strings.Contains(xml, "type='raw'") {
		t.Errorf("it takes a qcow2 file for raw:\n%s", xml)
	}
	f.settled()
	f.run("revert", old, "-auto-approve").ok()
	if xml := f.lab.Virsh("kvm1", "dumpxml", "old"); !strings.Contains(xml, "type='raw'") ||
		f.disksOf(old)["vda"] != was["vda"] {
		t.Errorf("after the revert:\n%s", xml)
	}
	f.edit("instances.np.hcl", `"stopped"`, `"running"`)
	f.apply()
	f.settled()
}
