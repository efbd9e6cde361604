//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// download runs the command into a new file, and returns its path.
func (f *fleet) download(name string, args ...string) string {
	f.t.Helper()
	file := filepath.Join(f.t.TempDir(), name)
	f.t.Log(f.run(append([]string{"download"}, append(args, file)...)...).ok().stdout)
	if strings.HasSuffix(name, ".qcow2") {
		f.runHere("qemu-img", "check", file)
	}
	return file
}

// runHere runs a program beside the test, and returns its output.
func (f *fleet) runHere(program string, args ...string) string {
	f.t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// TestDownloadsAreEqualByContent compares each kind of source with the disk that QEMU has.
func TestDownloadsAreEqualByContent(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	f := newCounterFleet(t, 1, fmt.Sprintf(withBackups, t.TempDir()))
	f.apply()
	before := f.ticks(db)
	isCurrent := func(file, device string) {
		t.Helper()
		f.lab.Exec("kvm1", "qemu-img", "compare", "-U", f.disksOf(db)[device], file)
	}
	f.writeTo(db, 0, "write -P 7 100M 1M")
	f.writeTo(db, 0, "flush")
	root := f.download("root.qcow2", "db")
	isLikeRoot := func(file string) { // The guest counts in its second sector.
		t.Helper()
		f.runHere("qemu-io", "-c", "write -P 0 512 512", root)
		f.runHere("qemu-io", "-c", "write -P 0 512 512", file)
		f.runHere("qemu-img", "compare", root, file)
	}
	if info := f.runHere("qemu-img", "info", root); strings.Contains(info, "backing") {
		t.Errorf("the file needs another:\n%s", info)
	}

	f.writeTo(db, 1, "write -P 1 0 4M")
	f.writeTo(db, 1, "flush")
	first := f.download("first.raw", "volume.data")
	isCurrent(first, "vdb")
	if info, err := os.Stat(first); err != nil || info.Sys().(*syscall.Stat_t).Blocks*512 > 5<<20 {
		t.Errorf("the raw file isn't sparse: %+v, %v", info, err)
	}
	f.run("snapshot", "-all-disks", "-name", "all", db).ok()
	f.run("snapshot", "-all-disks=false", "-name", "image", db).ok()
	f.run("backup", db).ok()
	for _, command := range []string{"write -P 2 1M 4k", "write -z 2M 1M", "write -P 3 31M 1M", "flush"} {
		f.writeTo(db, 1, command)
	}
	f.run("backup", db).ok()
	if got := f.kindsOfBackups(); got != "full incremental" {
		t.Errorf("the backups are %s", got)
	}
	isCurrent(f.download("latest.qcow2", "db", "-backup", "latest", "-disk", "volume.data"), "vdb")
	f.runHere("qemu-img", "compare", first, f.download("all.qcow2", "snapshot.all", "-disk", "volume.data"))
	isLikeRoot(f.download("image.raw", "snapshot.image"))
	f.ranOn(before)

	// A host writes the backups in a pool, with compressed clusters.
	f.write("instances.np.hcl", strings.Replace(withBackups, `folder   = "%s"`, "pool = pool.local", 1))
	f.apply()
	f.run("backup", db).ok()
	f.writeTo(db, 1, "write -z 0 64k")
	f.writeTo(db, 1, "flush")
	f.run("backup", db).ok()
	isCurrent(f.download("pool.raw", "db", "-backup", "latest", "-disk", "volume.data"), "vdb")

	f.edit("instances.np.hcl", `"running"`, `"stopped"`)
	f.apply()
	files := f.lab.Exec("kvm1", "ls", "/srv/shared")
	stopped := f.download("stopped.qcow2", "db")
	isCurrent(stopped, "vda")
	isLikeRoot(stopped)
	if after := f.lab.Exec("kvm1", "ls", "/srv/shared"); after != files {
		t.Errorf("the pool had\n%s\nand now has\n%s", files, after)
	}
}

// TestDownloadsFromCeph reads instant snapshots, one of them of a volume that has grown since.
func TestDownloadsFromCeph(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	f := newCounterFleet(t, 1, fmt.Sprintf(withBackups, t.TempDir()))
	f.useCeph("hosts.np.hcl", "vms")
	f.apply()
	f.writeTo(db, 1, "write -P 1 3M 1M")
	first := f.download("first.raw", "volume.data")
	f.runHere("qemu-io", "-r", "-f", "raw", "-c", "read -P 0 0 3M", "-c", "read -P 1 3M 1M", first)
	f.run("snapshot", "-name", "small", "volume.data").ok()
	f.edit("instances.np.hcl", `"32MiB"`, `"48MiB"`)
	f.apply()
	f.writeTo(db, 1, "write -P 2 0 40M")
	f.runHere("qemu-img", "compare", first, f.download("small.qcow2", "snapshot.small"))
	if trash := f.run("trash", "list").ok().stdout; strings.Contains(trash, "download") {
		t.Errorf("a copy is left:\n%s", trash)
	}
}
