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
	f.mark(guestDB, "1", 0, 4)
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
	f.follow(f.run("plan"), "^snapshot -discard").ok()
	f.follow(f.run("plan"), "^trash purge -pool").ok()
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
	f.mark(guestDB, "1", 0, 4)
	f.run("snapshot", "-auto-approve", "-all-disks", "-name", "all", guestDB).ok()
	f.run("snapshot", "-auto-approve", "-name", "root", guestDB).ok()
	images := f.cephImages()
	for _, image := range images {
		ceph.Run("rbd", "snap", "create", ceph.Pool+"/"+image+"@nightly")
	}
	f.mark(guestDB, "2", 0, 4)
	f.run("restore", "-auto-approve", "-snapshot", "all", guestDB).ok()
	f.run("snapshot", "-auto-approve", "-discard", "snapshot.root").ok()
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
