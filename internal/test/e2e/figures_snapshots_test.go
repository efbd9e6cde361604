//go:build lab

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const with4TiB = `
instance "db" {
  vcpus            = 1
  ram              = "128MiB"
  disk             = "4TiB"
  image            = image.linux
  pool             = pool.local
  shutdown_timeout = "1s"
}
`

// TestFiguresOfSnapshots prints the time and the room that a running guest's snapshots take, beside those of virsh.
func TestFiguresOfSnapshots(t *testing.T) {
	tier.Of(t, tier.Manual)
	for _, gib := range []int{2, 20} {
		t.Run(fmt.Sprint(gib), func(t *testing.T) { measureSnapshots(t, gib) })
	}
}

func measureSnapshots(t *testing.T, gib int) {
	const db = "instance.db"
	f := newCounterFleet(t, 1, with4TiB)
	f.edit("hosts.np.hcl", "  bridge_mappings", "  capacity { disk = \"100TiB\" }\n  bridge_mappings")
	f.patience = 20 * time.Minute
	f.apply()
	domain := f.instance(db).Domain
	virsh := func(args ...string) string { return f.lab.Virsh("kvm1", args...) }
	write := func(atMiB, mib int) {
		for _, order := range []string{fmt.Sprintf("write -P 7 %dM %dM", atMiB, mib), "flush"} {
			virsh("qemu-monitor-command", domain, "--hmp",
				fmt.Sprintf("qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend %q", order))
		}
	}
	for n := range 4 * gib {
		write(1024+256*n, 256)
	}
	stored := func() float64 {
		kib, err := strconv.ParseFloat(strings.Fields(f.runHere("du", "-sk", f.lab.Hosts[0].Local.Outside))[0], 64)
		f.must(err)
		return kib / 1024
	}
	fmt.Printf("\n| %d GiB of data | time | room |\n|---|--:|--:|\n", gib)
	measure := func(name string, do func()) {
		room, began := stored(), time.Now()
		do()
		fmt.Printf("| %s | %.2f s | %+.1f MiB |\n", name, time.Since(began).Seconds(), stored()-room)
	}
	take := func(name string) { f.run("snapshot", "-auto-approve", "-name", name, db).ok() }
	drop := func(name string) { f.run("snapshot", "delete", name).ok(); f.run(emptyTrash...).ok() }

	overlay := f.disksOf(db)["vda"] + ".virsh"
	measure("virsh: take", func() {
		virsh("snapshot-create-as", domain, "--disk-only", "--no-metadata", "--diskspec", "vda,file="+overlay)
	})
	write(1024, 64)
	measure("virsh: merge 64 MiB", func() {
		virsh("blockcommit", domain, "vda", "--active", "--shallow", "--pivot", "--wait")
		f.lab.Exec("kvm1", "rm", overlay)
	})
	f.apply()
	measure("take", func() { take("a") })
	write(1024, 64)
	measure("merge 64 MiB", func() { drop("a") })
	take("b")
	write(1024, 64)
	take("c")
	measure("merge 64 MiB below a later snapshot", func() { drop("b") })
	measure("go back", func() { f.run("restore", db, "-snapshot", "c", "-auto-approve").ok() })

	read := func(depth int) {
		for _, kind := range [][]string{{"-s", "1M", "-c", "2048"}, {"-s", "4K", "-S", "68K", "-c", "30000"}} {
			for _, cache := range []string{"writeback", "writeback", "none"} { // The first fills the host's cache.
				said := f.lab.Exec("kvm1", append([]string{"qemu-img", "bench", "-U", "-d", "16", "-o", "1G", "-t", cache,
					f.disksOf(db)["vda"]}, kind...)...)
				fmt.Printf("%d bases, cache %s, %s: %s\n", depth, cache, kind, said[strings.LastIndex(said, "Run"):])
			}
		}
	}
	read(1)
	for n := range state.MaxBases - 1 {
		write(1024+n, 1)
		take(fmt.Sprint("s", n))
	}
	read(state.MaxBases)
}
