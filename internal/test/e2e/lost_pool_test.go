//go:build lab

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// hasMarkOnBoth checks the root disk and the volume of guestWithVolume.
func (f *fleet) hasMarkOnBoth(pattern string) {
	f.t.Helper()
	f.hasMark(guestDB, pattern, "vda", slices.Max(slices.Collect(maps.Keys(f.disksOf(guestDB)))))
}

// TestCephPoolIsLost deletes the pool under two running guests. One is restored elsewhere, and one is given up.
func TestCephPoolIsLost(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guestWithVolume, "shared"))
	ceph := f.useCeph("hosts.np.hcl", "vms")
	f.write("other.np.hcl", `instance "other" {
		flavor           = flavor.tiny
		image            = image.linux
		pool             = pool.shared
		shutdown_timeout = "1s"
	}`)
	f.apply()
	f.mark(guestDB, "1", 0, 1)
	f.run("backup", guestDB).ok()
	f.run("snapshot", "-auto-approve", "-all-disks", "-name", "last", guestDB).ok()
	dropPool(ceph)

	if r := f.run("restore", "-auto-approve", guestDB); r.code == 0 || !strings.Contains(r.stdout+r.stderr, "another pool") {
		t.Fatalf("a restore into the lost pool:\n%s%s", r.stdout, r.stderr)
	}
	f.editSpecPools("shared", "local")
	f.write("other.np.hcl", "")
	f.edit("hosts.np.hcl", ceph.Block("shared"), "")
	f.ceph = nil
	f.follow(f.apply(), "^restore").ok()
	f.hasMarkOnBoth("1")
	f.ticks(guestDB)
	f.follow(f.run("plan"), "^snapshot delete").ok()
	f.follow(f.run("plan"), "^trash delete -pool").ok()
	if r := f.apply(); strings.Contains(r.stdout+r.stderr, "rbd:") {
		t.Errorf("the pool is not forgotten:\n%s%s", r.stdout, r.stderr)
	}
	f.settled()
}

func (f *fleet) editSpecPools(from, to string) {
	for _, of := range []string{" # instance", " # volume"} {
		f.edit("instances.np.hcl", from+of, to+of)
	}
}

// TestForeignRBDSnapshots has a backup script snapshot every image. No operation waits for that, or deletes them.
func TestForeignRBDSnapshots(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guestWithVolume, "shared"))
	ceph := f.useCeph("hosts.np.hcl", "vms")
	f.apply()
	f.mark(guestDB, "1", 0, 1)
	f.run("snapshot", "-auto-approve", "-all-disks", "-name", "all", guestDB).ok()
	f.run("snapshot", "-all-disks=false", "-auto-approve", "-name", "root", guestDB).ok()
	images := f.cephImages()
	for _, image := range images {
		ceph.Run("rbd", "snap", "create", ceph.Pool+"/"+image+"@nightly")
	}
	f.mark(guestDB, "2", 0, 1)
	f.run("restore", "-auto-approve", "-snapshot", "all", guestDB).ok()
	f.run("snapshot", "delete", "snapshot.root").ok()
	if r := f.run("trash", "purge", "-all", "-confirm", "e2e"); !strings.Contains(r.stderr, "somebody else's snapshot") {
		t.Errorf("the purge says:\n%s%s", r.stdout, r.stderr)
	}
	f.editSpecPools("shared", "local")
	f.apply()
	f.loseRecord()
	f.hasMarkOnBoth("1")
	if out := f.run("status").ok().stdout; strings.Contains(out, "snapshot.root") {
		t.Errorf("the takeover has believed an outdated label:\n%s", out)
	}
	if list := ceph.Run("rbd", "ls", "-l", ceph.Pool); strings.Count(list, "@nightly") != len(images) {
		t.Errorf("%d images had a snapshot:\n%s", len(images), list)
	}
}

// TestLostPoolIsReadOnly empties a pool and makes it read-only. Its guest is restored into another.
func TestLostPoolIsReadOnly(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf(guestWithVolume, "shared"))
	f.lab.Exec("kvm1", "mount", "-t", "tmpfs", "-o", "size=8g", "none", f.lab.Shared.Inside)
	f.apply()
	f.mark(guestDB, "1", 0, 1)
	f.run("backup", guestDB).ok()
	f.lab.Virsh("kvm1", "destroy", f.instance(guestDB).Domain)
	f.lab.Exec("kvm1", "sh", "-c", `rm "$0"/np-* && mount -o remount,ro "$0"`, f.lab.Shared.Inside)

	f.follow(f.run("status"), "^restore").says("name another pool")
	f.editSpecPools("shared", "local")
	f.follow(f.apply(), "^restore").ok()
	f.hasMarkOnBoth("1")
	f.ticks(guestDB)
}

// TestPoolIsLostWithTheHost restores a guest on another host and into another pool. Then the old pool comes back.
func TestPoolIsLostWithTheHost(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, fmt.Sprintf(guestWithVolume, "shared"))
	f.apply()
	f.run("migrate", "-auto-approve", guestDB).ok() // A host lists only the shared pools that it has used.
	f.mark(guestDB, "1", 0, 1)
	f.run("backup", guestDB).ok()
	f.mark(guestDB, "2", 0, 1)
	dead := f.instance(guestDB).HostName
	alive := map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"}[dead]
	f.lab.Virsh(dead, "destroy", f.instance(guestDB).Domain) // This flushes the marks.
	f.hurry()
	f.lab.KillHost(dead)
	f.lab.Exec(alive, "mount", "-t", "tmpfs", "-o", "size=8m", "none", f.lab.Shared.Inside)
	f.edit("hosts.np.hcl", `contains(var.drain, each.key) ? "drain"`, `"kvm${each.key}" == "`+dead+`" ? "fenced"`)

	f.run("plan").says("name another pool")
	f.editSpecPools("shared", "local")
	f.edit("hosts.np.hcl", "pool \"shared\" {\n  path   = \"/srv/shared\"\n  shared = true\n}\n", "")
	f.follow(f.run("apply", "-auto-approve").ok(), "^restore").ok()
	f.hasMarkOnBoth("1")
	f.lab.Exec(alive, "umount", f.lab.Shared.Inside)
	f.run("revert", "-auto-approve", guestDB).ok()
	f.hasMarkOnBoth("2")
}
