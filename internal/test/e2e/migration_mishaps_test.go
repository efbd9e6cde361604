//go:build lab

package e2e

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// The disks are made as virt-install makes them. One moves to another host, and one to another pool.
func TestPreallocatedDisksStayThin(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 2), dir: t.TempDir(), config: t.TempDir()}
	kvm1, kvm2 := f.lab.Hosts[0], f.lab.Hosts[1]
	original := filepath.Join(f.config, "original.qcow2")
	for _, name := range []string{"host", "pool"} {
		f.defineBare("kvm1", "define", name, kvm1.Local)
		disk := filepath.Join(kvm1.Local.Outside, name+".qcow2")
		f.qemuImg("create", "-f", "qcow2", "-o", "preallocation=metadata", disk, "512M")
		f.lab.Exec("kvm1", "qemu-io", "-c", "write -P 7 300M 1M", kvm1.Local.Inside+"/"+name+".qcow2")
		f.qemuImg("convert", "-O", "qcow2", disk, original)
		f.lab.Virsh("kvm1", "start", name)
	}
	f.run("init", "-no-doctor", "-from", kvm1.URI+","+kvm2.URI).ok()
	f.apply()
	f.run("migrate", "-auto-approve", "instance.host").ok()
	f.editBlock("host", `\}$`, "pool = pool.images\n}")
	f.write("nas.np.hcl", "pool \"nas\" {\npath = \"/srv/shared\"\nshared = true\n}\n")
	f.editBlock("pool", `\}$`, "pool = pool.nas\n}")
	f.apply()
	copies, _ := filepath.Glob(f.lab.Shared.Outside + "/*.qcow2")
	if copies = append(copies, kvm2.Local.Outside+"/host.qcow2"); len(copies) != 2 {
		t.Fatalf("the copies are %q", copies)
	}
	f.lab.Virsh("kvm1", "destroy", "pool")
	for _, file := range copies {
		var stat syscall.Stat_t
		f.must(syscall.Stat(file, &stat))
		if mib := stat.Blocks >> 11; mib > 64 {
			t.Errorf("%s takes %d MiB", file, mib)
		}
		f.qemuImg("compare", "-U", original, file)
	}
}

// The lab's guests are paused while their memory is copied. This one must resume while the network is still down.
func TestMigrationWhoseNetworkFails(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := &fleet{t: t, lab: labtest.Up(t, 2, labtest.MigrationNet()), dir: t.TempDir(), config: t.TempDir()}
	f.lab.Boot("kvm1", labtest.Guest{Name: "db"})
	before := f.strangerTicks("db")
	f.run("init", "-no-doctor", "-from", f.lab.Hosts[0].URI+","+f.lab.Hosts[1].URI).ok()
	f.editSpec(`host "kvm2" \{`, "$0\nlive_migration_inbound_addr = \""+f.lab.Hosts[1].MigrationAddress+`"`)
	f.write("migration.np.hcl", "migration {\nbandwidth = 3\nprogress_timeout = \"30s\"\non_timeout = \"pause\"\n}\n")
	f.apply()
	move := f.begin("migrate", "-auto-approve", "instance.db")
	f.until(func() bool { return strings.Contains(f.lab.Virsh("kvm1", "domjobinfo", "db"), "Memory processed") })
	f.lab.CutMigrationNet("kvm1")
	t.Log(move.wait().exits(1).says("no progress for 6s while the guest is paused").stderr)
	f.ranOn(before)
}
