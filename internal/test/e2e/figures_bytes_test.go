//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// withRealFiles has a guest that is off, so that only copies take time. Its blanks are the image, the source
// and the backups' place.
const withRealFiles = `
image "counter" { source = %q }

volume "data" {
  size   = "256GiB"
  pool   = pool.local
  source = %q
}

instance "db" {
  state = "stopped"
  vcpus = 1
  ram   = "128MiB"
  disk  = "256GiB"
  image = image.counter
  pool  = pool.local
  attach { volume = volume.data }
  backup {
    interval = "30d"
    %s
  }
}
`

// realFiles makes the sparse raw disk $0 with a file system that holds about $1 MiB of the files in /usr.
const realFiles = `mkdir $0.files
find /usr/bin /usr/sbin /usr/lib /usr/share -type f -size -8M -printf '%k %p\n' | sort -k2 |
	awk 'BEGIN { srand(1) } { print rand(), $0 }' | sort -n |
	awk -v left=$(($1 * 1024)) '(left -= $2) > 0 { sub(/^[^\/]*/, ""); print }' | xargs -d '\n' cp --parents -t $0.files
truncate -s 256G $0
mke2fs -qF -t ext4 -i 8192 -O ^has_journal -d $0.files $0 $((2 * $1))M
rm -r $0.files`

// overLoopback copies the qcow2 file $0 through the TCP port $1.
const overLoopback = `qemu-nbd -r -f qcow2 -b 127.0.0.1 -p $1 --pid-file $0.pid $0 &
until [ -s $0.pid ]; do kill -0 $!; sleep 0.1; done
qemu-img convert -O qcow2 nbd://127.0.0.1:$1 $0.copy
wait`

// copyCost is what a command has cost its own process and the hosts. The bytes are multiples of the disk's data.
type copyCost struct {
	name         string
	time         time.Duration // of the processor
	sent, stored float64
}

// measureCopies copies a disk with about that many MiB of files in each way, and compares the results by content. The
// first costs are those of plain tools.
func measureCopies(t *testing.T, mebibytes int) (dataBytes int64, all []copyCost) {
	tooltest.Need(t, "mke2fs", "openssl")
	const db = "instance.db"
	f, work := newCounterFleet(t, 2, ""), t.TempDir()
	f.edit("hosts.np.hcl", "  bridge_mappings", "  capacity { disk = \"100TiB\" }\n  bridge_mappings")
	f.patience = 20 * time.Minute
	source, converted := filepath.Join(work, "disk.raw"), filepath.Join(work, "plain.qcow2")
	f.runHere("sh", "-ec", realFiles, source, strconv.Itoa(mebibytes))
	f.apply()
	stored := func() (sum int64) {
		for _, dir := range []string{f.lab.Hosts[0].Local.Outside, f.lab.Hosts[1].Local.Outside, f.lab.Shared.Outside, work} {
			kib, err := strconv.ParseInt(strings.Fields(f.runHere("du", "-sk", dir))[0], 10, 64)
			f.must(err)
			sum += kib << 10
		}
		return sum
	}
	measure := func(name string, do func()) {
		room, sent, hosts := stored(), f.crossedBytes(), f.timeOfHostsAndTheirDead()
		own := processTime("/proc/self")
		do()
		own = processTime("/proc/self") - own
		if room = stored() - room; dataBytes == 0 {
			dataBytes = room
		}
		all = append(all, copyCost{
			name, own + f.timeOfHostsAndTheirDead() - hosts,
			float64(f.crossedBytes()-sent) / float64(dataBytes), float64(room) / float64(dataBytes),
		})
	}
	run := func(name, guest string, command ...string) {
		measure(name, func() { f.run(append(command, "-auto-approve")...).ok() })
		if guest != "" {
			f.lab.Exec(f.instance(guest).HostName, "qemu-img", "compare", "-U", converted, f.disksOf(guest)["vdb"])
		}
	}
	declare := func(place string) {
		f.write("instances.np.hcl", fmt.Sprintf(withRealFiles, f.lab.CounterImage(), source, place))
	}
	measure("`qemu-img convert`", func() { f.runHere("qemu-img", "convert", "-O", "qcow2", source, converted) })
	measure("`qemu-img compare`", func() { f.runHere("qemu-img", "compare", source, converted) })
	measure("`openssl sha256`", func() { f.runHere("openssl", "sha256", converted) })
	port := tooltest.ReservePort()
	measure("`qemu-img convert` from `qemu-nbd`", func() { f.runHere("sh", "-ec", overLoopback, converted, port) })
	declare(fmt.Sprintf("folder = %q", filepath.Join(work, "backups")))
	f.must(os.Mkdir(filepath.Join(work, "backups"), 0o700))
	run("import of the raw file", db, "apply")
	f.run("snapshot", "-auto-approve", "-name", "s", db).ok()
	run("clone", "instance.twin", "restore", "instance.twin", "-snapshot", "s", "-pool", "pool.local")
	f.run("snapshot", "delete", "s").ok()
	f.run(emptyTrash...).ok()
	run("cold migration", db, "migrate", "-cold", db)
	out := filepath.Join(work, "out.qcow2")
	measure("download", func() { f.run("download", "volume.data", out).ok() })
	f.runHere("qemu-img", "compare", converted, out)
	run("full backup into a folder", "", "backup", db)
	run("restore from it", db, "restore", db)
	declare("pool = pool.shared")
	f.apply()
	run("full backup into a pool", "", "backup", db)
	run("restore from that", db, "restore", db)
	return dataBytes, all
}

// TestCopiesMoveTheirDataOnce: no copy sends or stores much more than the data. Tables for the holes would take 64 MiB.
func TestCopiesMoveTheirDataOnce(t *testing.T) {
	tier.Of(t, tier.All)
	dataBytes, all := measureCopies(t, 128)
	for _, c := range all {
		if t.Logf("%+v", c); c.sent > 1.1 || c.stored > 1.1 {
			t.Errorf("%s sends %.2f and stores %.2f times its %d bytes of data", c.name, c.sent, c.stored, dataBytes)
		}
	}
}

// TestFiguresOfRealFiles prints the costs of copies beside those of qemu-img.
func TestFiguresOfRealFiles(t *testing.T) {
	tier.Of(t, tier.Manual)
	dataBytes, all := measureCopies(t, 1024)
	fmt.Printf("\n| %d MiB of data | sent | stored | processor | of `qemu-img` |\n|---|--:|--:|--:|--:|\n", dataBytes>>20)
	for _, c := range all {
		fmt.Printf("| %s | %.2f | %.2f | %.1f s | %.1f |\n",
			c.name, c.sent, c.stored, c.time.Seconds(), c.time.Seconds()/all[0].time.Seconds())
	}
}

const ofSparseFiles = `
image "raw" { source = "disk.raw" }

volume "data" {
  size   = "256GiB"
  pool   = pool.local
  source = "disk.qcow2"
}

instance "db" {
  state = "stopped"
  vcpus = 1
  ram   = "128MiB"
  disk  = "256GiB"
  image = image.raw
  pool  = pool.local
  attach { volume = volume.data }
}
`

// TestSparseFilesReachServersWithoutTheirHoles has a raw image, and a qcow2 source whose tables are preallocated. The
// server must read the image's upload, because the file is gone by the time that it is needed.
func TestSparseFilesReachServersWithoutTheirHoles(t *testing.T) {
	tier.Of(t, tier.All)
	f := newCounterFleet(t, 1, `image "raw" { source = "disk.raw" }`)
	f.edit("hosts.np.hcl", "  bridge_mappings", "  capacity { disk = \"100TiB\" }\n  bridge_mappings")
	raw, model := filepath.Join(f.dir, "disk.raw"), filepath.Join(t.TempDir(), "model.qcow2")
	f.runHere("sh", "-ec", `truncate -s 256G $0; qemu-io -f raw -c "write -P 1 0 3M" -c "write -P 2 200G 5M" $0
		qemu-img convert -O qcow2 $0 $1
		qemu-img convert -O qcow2 -o preallocation=metadata $0 ${0%.raw}.qcow2`, raw, model)
	serve(f, "")
	f.apply()
	f.must(os.Remove(raw))
	f.write("instances.np.hcl", ofSparseFiles)
	before := f.crossedBytes()
	f.apply()
	if sent := f.crossedBytes() - before; sent > 64<<20 { // The source has 40 MiB of tables.
		t.Errorf("%d bytes were sent", sent)
	}
	for _, device := range []string{"vda", "vdb"} {
		f.lab.Exec("kvm1", "qemu-img", "compare", "-U", model, f.disksOf("instance.db")[device])
	}
	f.settled()
}
