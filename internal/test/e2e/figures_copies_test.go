//go:build lab

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// The disk that is copied holds stretches of random data and holes in turn.
const stretch = 64 << 20 // bytes

const copied = `
flavor "large" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "4GiB"
}

instance "local" {
  state           = "stopped"
  flavor          = flavor.large
  image           = image.linux
  pool            = pool.local
  trash_retention = "0s"
  nic { network = network.lan }
}
`

// The rows of the table.
const (
	smallCopy  = "from host to host, 0.5 GiB"
	largeCopy  = "from host to host, 2 GiB"
	onHostCopy = "a snapshot on one host, 2 GiB"
)

// copyRounds is how many rounds of operations there are for each round of copies, which take longer.
const copyRounds = 7

// TestFiguresOfCopies compares disk copies with virsh (between hosts) and qemu-img (on one host), and measures the
// server's memory use.
func TestFiguresOfCopies(t *testing.T) {
	tier.Of(t, tier.Manual)
	n := (*figureRounds + copyRounds - 1) / copyRounds
	f := newFigures(t, copied)
	f.use("e2e", "12", copied)
	f.apply()
	f.forget()
	f.run("migrate", "-auto-approve", "-cold", onLocal).ok() // the image is on both hosts now
	f.forget()
	f.fill(8)
	for range n {
		f.moveLocal(smallCopy)
	}
	f.fill(32)
	for range n {
		f.moveLocal(largeCopy)
		f.snapshotLocal()
	}
	f.print("| copy | novaplan | of that copying | virsh, qemu-img | of their speed | peak memory |\n"+
		"|---|---|---|---|---|---|\n", func(r *row) string {
		all, copied, others := median(r.wall), median(r.copying), median(r.virsh)
		return fmt.Sprintf("%s | %s | %s | %d %% | %d MiB",
			shown(all), shown(copied), shown(others), 100*others/copied, r.memory>>20)
	})
}

// moveLocal moves the instance to the other host, and has virsh copy its disk back.
func (f *figures) moveLocal(name string) {
	f.t.Helper()
	f.peak(name, func() { f.measure(name, "migrate", "-cold", onLocal) })
	disk, host := f.localDisk()
	other := map[string]string{"kvm1": "kvm2", "kvm2": "kvm1"}[host]
	inside := path.Join(f.lab.Hosts[0].Local.Inside, filepath.Base(disk))
	pool, _ := f.virsh(host, "vol-pool "+inside)
	pool = strings.TrimSpace(pool)
	f.by(name, func() {
		f.virsh(other, fmt.Sprintf("vol-create-as %s twin.qcow2 4G --format qcow2", pool))
		f.exec("bash", "-o", "pipefail", "-c",
			fmt.Sprintf("virsh -q -c %s vol-download %s /dev/stdout | virsh -q -c %s vol-upload --pool %s twin.qcow2 "+
				"/dev/stdin",
				f.lab.Host(host).URI, inside, f.lab.Host(other).URI, pool))
	})
	f.virsh(other, "vol-delete --pool "+pool+" twin.qcow2")
}

// snapshotLocal has novaplan take a snapshot, and qemu-img write the same.
func (f *figures) snapshotLocal() {
	f.t.Helper()
	disk, host := f.localDisk()
	inside := path.Join(f.lab.Hosts[0].Local.Inside, filepath.Base(disk))
	f.peak(onHostCopy, func() { f.measure(onHostCopy, "snapshot", "-all-disks=false", "-name", "taken", onLocal) })
	f.by(onHostCopy, func() { f.convert(host, inside, path.Join(path.Dir(inside), "twin.qcow2")) })
	if err := os.Remove(filepath.Join(filepath.Dir(disk), "twin.qcow2")); err != nil {
		f.t.Fatal(err)
	}
	f.run("snapshot", "delete", "taken").ok()
	f.forget()
}

// by times the equivalent work without novaplan.
func (f *figures) by(name string, do func()) {
	f.t.Helper()
	began := time.Now()
	do()
	r := f.row(name)
	r.virsh = append(r.virsh, time.Since(began))
}

// convert runs qemu-img convert on a host.
func (f *figures) convert(host string, args ...string) {
	f.t.Helper()
	if _, err := f.lab.Do(within(f.t),
		"exec", append([]string{host, "qemu-img", "convert", "-O", "qcow2"}, args...)...); err != nil {
		f.t.Fatal(err)
	}
}

func (f *figures) exec(command string, args ...string) {
	f.t.Helper()
	if out, err := exec.CommandContext(within(f.t), command, args...).CombinedOutput(); err != nil {
		f.t.Fatalf("%s %s: %v: %s", command, strings.Join(args, " "), err, out)
	}
}

// localDisk is the instance's root disk as this machine sees it, and the host that has it.
func (f *figures) localDisk() (file, host string) {
	f.t.Helper()
	in := f.instance(onLocal)
	disks, _ := f.virsh(in.HostName, "domblklist "+in.Domain)
	root := regexp.MustCompile(`\S+-root-\S+`).FindString(disks)
	return filepath.Join(f.lab.Host(in.HostName).Local.Outside, filepath.Base(root)), in.HostName
}

// fill writes the given number of data stretches to the instance's disk.
func (f *figures) fill(stretches int64) {
	f.t.Helper()
	file, err := os.Create(filepath.Join(f.t.TempDir(), "data.raw"))
	if err != nil {
		f.t.Fatal(err)
	}
	defer file.Close()
	random, buf := rand.NewChaCha8([32]byte{}), make([]byte, stretch)
	for i := range stretches {
		_, _ = random.Read(buf) // it never fails
		if _, err := file.WriteAt(buf, 2*i*stretch); err != nil {
			f.t.Fatal(err)
		}
	}
	disk, host := f.localDisk()
	f.convert(host, "-n", file.Name(), path.Join(f.lab.Hosts[0].Local.Inside, filepath.Base(disk)))
}

// peak notes the server's peak memory use while do runs.
func (f *figures) peak(name string, do func()) {
	f.t.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", f.pid), []byte("5"), 0); err != nil {
		f.t.Fatal(err)
	}
	do()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.pid))
	if err != nil {
		f.t.Fatal(err)
	}
	kib := regexp.MustCompile(`VmHWM:\s+(\d+)`).FindStringSubmatch(string(status))
	n, err := strconv.ParseInt(kib[1], 10, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	r := f.row(name)
	r.memory = max(r.memory, n<<10)
}
