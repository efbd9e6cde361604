//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// reporter is a guest that runs a command at each boot, and tells its output. Its text wants a label, the command and a
// device block.
const reporter = `
instance %q {
  flavor    = flavor.tiny
  image     = image.linux
  pool      = pool.local
  user_data = <<-EOT
    #!/bin/sh
    echo "found $( (%s) 2>&1 | xargs) end" >/dev/console
  EOT
  %s
}
`

// TestPassedDiskKeepsItsSectors passes a disk with sectors of 4 KiB, beside one of the same size with small sectors.
func TestPassedDiskKeepsItsSectors(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 1, "")
	const disk, size = "/dev/disk/by-id/ata-large", 7<<20 + 12<<10
	attach := func(sectors string) string {
		file := filepath.Join(t.TempDir(), "disk")
		f.must(os.WriteFile(file, make([]byte, size), 0o600))
		out, err := exec.Command("losetup", "--find", "--show", "--sector-size", sectors, file).Output()
		f.must(err)
		loop := strings.TrimSpace(string(out))
		t.Cleanup(func() { _ = exec.Command("losetup", "--detach", loop).Run() })
		return loop
	}
	loop := attach("4096")
	numbers, err := os.ReadFile("/sys/block/" + filepath.Base(loop) + "/dev")
	f.must(err)
	f.lab.Exec("kvm1", "sh", "-ec", `mkdir -p "${0%/*}"; mknod "$0" b $1`, disk,
		strings.Replace(string(numbers), ":", " ", 1))
	use := func(label, more string) {
		f.write("instances.np.hcl", fmt.Sprintf(reporter, label,
			"cat $(dirname $(grep -lx data /sys/block/*/serial))/queue/logical_block_size",
			fmt.Sprintf("shutdown_timeout = \"1s\"\ndevice \"data\" {\ndisk = %q\n%s\n}", disk, more)))
	}
	isTold := func(label, sectors string) {
		t.Helper()
		if got := f.hears(f.serial("instance."+label), `found .* end`); !strings.Contains(got, "found "+sectors+" end") {
			t.Errorf("%s: %s, want %s", label, got, sectors)
		}
	}
	next := func(label string) {
		f.write("instances.np.hcl", "")
		f.apply()
		use(label, "")
	}
	use("blank", "")
	f.apply()
	isTold("blank", "4096")

	use("blank", "sector_size = 512") // as earlier releases defined it
	f.follow(f.apply(), "^reboot").ok()
	use("blank", "")
	f.apply()
	f.run("reboot", "-hard", "-auto-approve", "blank").ok()
	isTold("blank", "512")
	f.settled()

	attach("512")
	next("unknown")
	f.run("apply", "-auto-approve").exits(1).says("blockdev --getss", "sector_size")
	f.lab.Exec("kvm1", "sh", "-ec", `printf 'EFI PART' | dd of="$0" bs=4096 seek=1 conv=fsync`, disk)
	next("used")
	f.apply()
	isTold("used", "4096")
}

// TestFolderServesAReaderAndAWriter has a host whose libvirt can't make a folder read-only.
func TestFolderServesAReaderAndAWriter(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const script = "insmod /lib/modules/fuse.ko; insmod /lib/modules/virtiofs.ko; mount -t virtiofs media /mnt; " +
		"cat /mnt/film; touch /mnt/$(hostname) && echo wrote"
	guest := func(label, option string) string {
		return fmt.Sprintf(reporter, label, script,
			fmt.Sprintf("shutdown_timeout = \"1s\"\ndevice \"media\" {\nfolder = %q\n%s\n}", hostFolder, option))
	}
	f := newLinuxFleet(t, 1, guest("reader", "read_only = true"))
	f.write("writers.np.hcl", guest("one", "allow_setuid = true")+guest("two", "allow_setuid = true"))
	f.lab.Exec("kvm1", "sh", "-ec", `mkdir -p "$0"; echo film >"$0/film"`, hostFolder)
	mend := "mount --mkdir -o bind,ro " + hostFolder + " " + hostFolder + "-ro"
	f.run("apply", "-auto-approve").exits(1).says("is mounted writable", mend)
	f.run("doctor").says("device media of instance.reader")
	f.lab.Exec("kvm1", "sh", "-ec", mend)
	f.edit("instances.np.hcl", hostFolder, hostFolder+"-ro")
	f.apply()
	f.hears(f.log("instance.one"), "found film wrote end")
	f.hears(f.log("instance.two"), "found film wrote end")
	f.hears(f.log("instance.reader"), "found film .*Read-only file system end")
	same(f, "the folder", strings.Fields(f.lab.Exec("kvm1", "ls", hostFolder)), []string{"film", "one", "two"})
	f.settled()

	f.run("stop", "-hard", "-auto-approve", "reader").ok()
	f.lab.Exec("kvm1", "mount", "-o", "remount,bind,rw", hostFolder+"-ro")
	f.run("start", "-auto-approve", "reader").exits(1).says("is mounted writable")
	if running := f.lab.Virsh("kvm1", "list", "--name"); strings.Contains(running, "reader") {
		t.Errorf("the reader runs on a writable mount: %s", running)
	}
}
