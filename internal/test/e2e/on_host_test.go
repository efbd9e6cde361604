//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const keptOnHosts = `
flavor "bare" {
  vcpus = 1
  ram   = "64MiB"
  disk  = "256MiB"
}

instance "db" {
  state      = "stopped"
  flavor     = flavor.bare
  boot_order = ["disk"]
  pool       = pool.local
  backup {
    interval = "24h"
    pool     = pool.shared
  }
}
`

// runOffLink runs a command that must send less than 4 MiB between this machine and the lab.
func (f *fleet) runOffLink(args ...string) {
	f.t.Helper()
	f.runSendingLess(4<<20, args...)
}

func (f *fleet) runSendingLess(limit int, args ...string) {
	f.t.Helper()
	link := "npl" + strings.Split(f.lab.Gateway, ".")[2]
	count := func() (sum int) {
		for _, way := range []string{"rx", "tx"} {
			text, err := os.ReadFile("/sys/class/net/" + link + "/statistics/" + way + "_bytes")
			if err != nil {
				f.t.Fatal(err)
			}
			n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
			sum += n
		}
		return sum
	}
	before := count()
	out := f.run(append(args, "-auto-approve")...).ok()
	sent := count() - before
	if f.t.Logf("%q: %d KiB", args, sent>>10); sent >= limit || strings.Contains(out.stdout+out.stderr, "samples") {
		f.t.Errorf("the data has crossed the controller's link, or was not all compared:\n%s%s", out.stdout, out.stderr)
	}
}

// decayOf flips a byte in the middle of the file $0, and keeps its time.
const decayOf = `was=$(stat -c %y $0); at=$(($(stat -c %s $0) / 2))
printf "\\$(printf %o $(($(od -An -tu1 -j$at -N1 $0) ^ 1)))" | dd of=$(ls $0) bs=1 seek=$at conv=notrunc; touch -d "$was" $0`

// TestCopiesStayOnHosts uses a disk with 16 MiB that can't be compressed, and 32 MiB that can.
func TestCopiesStayOnHosts(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	f := newCounterFleet(t, 2, keptOnHosts)
	f.apply()
	onDisk := func(address, script string) {
		t.Helper()
		f.lab.Exec(f.instance(address).HostName, "sh", "-ec", "cd /srv/shared; "+script, f.disksOf(address)["vda"])
	}
	refuses := func(why string, args ...string) {
		t.Helper()
		if out := f.run(append(args, "-auto-approve")...); out.code == 0 || !strings.Contains(out.stdout+out.stderr, why) {
			t.Errorf("%q: %s%s", args, out.stdout, out.stderr)
		}
	}
	onDisk(db, `head -c 16M /dev/urandom >noise; qemu-io -c "write -s noise 1M 16M" -c "write -P 7 100M 32M" $0
		qemu-img convert $0 first`)
	f.runOffLink("snapshot", "-all-disks=false", "-name", "first", db)
	f.runOffLink("backup", db)
	onDisk(db, `[ $(cat np-backup-*/*.qcow2 | wc -c) -lt 20000000 ]
		qemu-io -c "write -z -u 2M 1M" -c "write -s noise 200M 4M" $0; qemu-img convert $0 second`)
	f.runOffLink("backup", db)
	if got := f.kindsOfBackups(); !strings.HasSuffix(got, "incremental") {
		t.Errorf("the backups are %s", got)
	}
	f.runOffLink("backup", "verify")
	f.runOffLink("restore", "-snapshot", "first", db)
	onDisk(db, `qemu-img compare $0 first`)
	f.runOffLink("restore", db)
	onDisk(db, `qemu-img compare $0 second`)

	// The snapshot is sent to the other host while it is the backing file of a running guest.
	f.write("clones.np.hcl", `snapshot "first" { instance = instance.db }
instance "clone" {
  count  = 3
  flavor = flavor.bare
  image  = snapshot.first
  pool   = count.index == 2 ? pool.shared : pool.local
  host   = host.kvm[count.index == 0 ? "1" : "2"]
}`)
	f.runSendingLess(8<<20, "apply") // Three config drives and the calls take 5 MiB, whatever the disk holds.
	for n := range 3 {
		onDisk("instance.clone["+strconv.Itoa(n)+"]", `qemu-img compare -U $0 first`)
	}
	f.edit("instances.np.hcl", "pool     = pool.shared", "pool     = pool.local")
	f.apply()
	f.runOffLink("backup", db)
	f.run("migrate", db).ok()
	f.runOffLink("restore", "-snapshot", "first", db)
	onDisk(db, `qemu-img compare $0 first`)
	f.runOffLink("restore", db)
	onDisk(db, `qemu-img compare $0 second`)

	snapshot := f.status().Snapshots[0]
	left := map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"}[f.instance(db).HostName]
	f.lab.Exec(left, "sh", "-ec", decayOf, snapshot.Path)
	refuses("has changed since", "restore", "-snapshot", "first", db)
	f.lab.Exec(left, "sh", "-ec", decayOf, filepath.Dir(snapshot.Path)+"/np-backup-*/*.0.qcow2")
	refuses("another checksum", "restore", db)
	refuses("another checksum", "backup", "verify")
	onDisk(db, `qemu-img compare $0 second`)
}
