//go:build lab

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	dataset = "/var/lib/libvirt/tank/vms"
	onZFS   = `
pool "tank" { path = "` + dataset + `" }

volume "data" {
  size = "64MiB"
  pool = pool.tank
}

instance "db" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.tank
  attach { volume = volume.data }
  replica { interval = "10s" }
  backup {
    interval = "24h"
    pool     = pool.tank
  }
}
`
)

// makeDataset gives a host a ZFS pool of its own, with a compressed dataset. zfs-fuse has fixed paths, which each host
// covers in its own namespace. A lab host's /dev has only what its traits need.
func (f *fleet) makeDataset(host string) {
	f.t.Helper()
	f.lab.Exec(host, "sh", "-ec", `
mknod -m 666 /dev/fuse c 10 229
for dir in /run/zfs /run/lock/zfs /var/lib/zfs; do mkdir -p $dir; mount -t tmpfs zfs $dir; done
zfs-fuse --no-daemon --no-kstat-mount --fuse-attr-timeout 0 --fuse-entry-timeout 0 </dev/null >/run/zfs/log 2>&1 &
trap 'cat /run/zfs/log >&2' EXIT
timeout 60 sh -c 'until zpool list >/dev/null 2>&1; do sleep 0.2; done'
truncate -s 2G /var/lib/libvirt/vdev
zpool create -m /var/lib/libvirt/tank tank /var/lib/libvirt/vdev
zfs create -o compression=on -o recordsize=64k -o atime=off tank/vms`)
}

// hasTrueSpace fails the test unless status shows the free space that ZFS has for the dataset. It returns that, in MiB.
func (f *fleet) hasTrueSpace(host string) (shown int64) {
	f.t.Helper()
	err := tooltest.Retry(time.Second, patience, func() error { // ZFS counts writes when it commits them.
		available, err := strconv.ParseInt(
			strings.TrimSpace(f.lab.Exec(host, "zfs", "get", "-Hp", "-o", "value", "available", "tank/vms")), 10, 64)
		f.must(err)
		for _, h := range f.status().Hosts {
			for _, p := range h.Pools {
				if h.Name == host && p.Path == dataset {
					shown = p.Free
				}
			}
		}
		if off := shown - available>>20; max(off, -off) > 32 { // A change by a 64th of the pool is ignored.
			return fmt.Errorf("status shows %d MiB free, and ZFS %d", shown, available>>20)
		}
		return nil
	})
	f.must(err)
	return shown
}

// TestDatasetIsADirectoryPool lives on ZFS: its size changes, it compresses, and zfs-fuse has neither O_DIRECT nor
// fallocate nor SEEK_HOLE.
func TestDatasetIsADirectoryPool(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	tooltest.Need(t, "zfs-fuse")
	const db = "instance.db"
	f := newCounterFleet(t, 2, onZFS)
	for _, h := range f.lab.Hosts {
		f.makeDataset(h.Name)
	}
	f.apply()
	home := f.instance(db).HostName
	f.writeTo(db, 1, "write -P 1 0 32M")
	f.writeTo(db, 1, "flush")
	f.run("doctor").ok()

	// A neighbour's data and a quota shrink the whole dataset.
	before := f.hasTrueSpace(home)
	f.lab.Exec(home, "dd", "if=/dev/urandom", "of=/var/lib/libvirt/tank/neighbour", "bs=1M", "count=200", "conv=fsync")
	f.must(tooltest.Retry(time.Second, patience, func() error {
		if now := f.hasTrueSpace(home); now > before-150 {
			return fmt.Errorf("%d MiB were free, and %d still are", before, now)
		}
		return nil
	}))
	f.lab.Exec(home, "zfs", "set", "quota=1G", "tank/vms")
	if free := f.hasTrueSpace(home); free > 1024 {
		t.Errorf("%d MiB are free under a quota of 1 GiB", free)
	}
	if p := f.plan(); len(p.Changes) > 0 {
		t.Errorf("another size is planned as %+v", p.Changes)
	}

	f.run("backup", db).ok()
	f.writeTo(db, 1, "write -P 2 1M 1M")
	f.writeTo(db, 1, "write -z 2M 1M")
	f.run("backup", db).ok()
	if got := f.kindsOfBackups(); got != "full incremental" {
		t.Errorf("the backups are %s", got)
	}
	f.run("backup", "verify").ok()
	f.writeTo(db, 1, "write -P 3 0 4M")
	f.run("restore", db, "-auto-approve").ok()
	backedUp := []string{"-P 1 0 1M", "-P 2 1M 1M", "-P 0 2M 1M", "-P 1 3M 29M", "-P 0 32M 8M"}
	f.holds(f.status().Volumes[0].Path, backedUp...)

	f.awaitRound(db)
	ticks := f.ticks(db)
	f.writeTo(db, 1, "write -P 4 40M 1M")
	f.run("migrate", "-auto-approve", db).ok().says("replica")
	f.ranOn(ticks)
	f.writeTo(db, 1, "flush")
	f.holds(f.status().Volumes[0].Path, append(backedUp, "-P 4 40M 1M")...)
	f.runHere("qemu-io", "-r", "-c", "read -P 2 1M 1M", "-c", "read -P 4 40M 1M", f.download("data.qcow2", "volume.data"))

	// Without its dataset, the mount point is no pool.
	f.edit("instances.np.hcl", "attach {", "state = \"stopped\"\n  attach {")
	f.apply()
	host := f.instance(db).HostName
	f.lab.Exec(host, "sh", "-ec", "zfs umount tank/vms; zfs umount tank; mkdir -p "+dataset)
	f.run("plan").says("isn't mounted")
	f.lab.Exec(host, "sh", "-ec", "rm -r /var/lib/libvirt/tank/*; zfs mount -a")
	f.edit("instances.np.hcl", `"stopped"`, `"running"`)
	f.apply()
	f.ticks(db)
}
