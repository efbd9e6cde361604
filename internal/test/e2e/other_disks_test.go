//go:build lab

package e2e

import (
	"path"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// The guests have empty disks, so that nothing has to boot.
const otherDisksSpec = `
volume "data" {
  size = "16MiB"
  pool = pool.local
}

instance "made" {
  flavor     = flavor.tiny
  boot_order = ["disk"]
  pool       = pool.local
  host       = host.kvm["2"]
  attach { volume = volume.data }
}

flavor "old" {
  vcpus = 1
  ram   = "64MiB"
  disk  = "16MiB"
}

instance "old" {
  adopt { uuid = "0a0a0a0a-0000-4000-8000-000000000001" }
  flavor = flavor.old
}
`

const autostartedDomain = `<domain type="qemu"><name>old</name><uuid>0a0a0a0a-0000-4000-8000-000000000001</uuid>
<memory unit="MiB">64</memory><os><type arch="x86_64" machine="pc">hvm</type></os><devices>
<disk type="file" device="disk"><driver name="qemu" type="qcow2"/><source file="/var/lib/libvirt/images/old.qcow2"/>
<target dev="vda" bus="virtio"/></disk></devices></domain>`

// TestWhatTheGuestUses follows the printed ways out of external snapshots, and reboots the new host of a guest that
// had autostart.
func TestWhatTheGuestUses(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, otherDisksSpec)
	f.lab.Exec("kvm1", "qemu-img", "create", "-q", "-f", "qcow2", "/var/lib/libvirt/images/old.qcow2", "16M")
	f.write("old.xml", autostartedDomain)
	f.lab.Virsh("kvm1", "define", f.dir+"/old.xml")
	f.lab.Virsh("kvm1", "autostart", "old")
	f.lab.Virsh("kvm1", "start", "old")
	f.apply()
	domain := strings.TrimSpace(f.lab.Virsh("kvm2", "list", "--name"))
	recorded := f.writableFiles(domain)

	t.Run("two snapshots of a stopped guest", func(t *testing.T) {
		f := f.in(t)
		f.lab.Virsh("kvm2", "destroy", domain)
		for _, name := range []string{"one", "two"} {
			f.lab.Virsh("kvm2", "snapshot-create-as", domain, name, "--disk-only", "--no-metadata")
		}
		f.takeWayOut(domain, recorded, "0x41")
	})
	t.Run("overlays that stand alone", func(t *testing.T) {
		f := f.in(t)
		f.lab.Virsh("kvm2", "snapshot-create-as", domain, "three", "--disk-only", "--no-metadata")
		for _, file := range f.writableFiles(domain) {
			f.lab.Virsh("kvm2", "blockpull", domain, file, "--wait")
		}
		f.lab.Virsh("kvm2", "destroy", domain)
		f.takeWayOut(domain, recorded, "0x42")
	})
	t.Run("autostart", func(t *testing.T) {
		f := f.in(t)
		f.drain("1")
		f.apply().says("autostart is off from then on")
		f.hurry()
		f.lab.KillHost("kvm2")
		f.lab.StartLibvirtd("kvm2")
		f.apply().says("it had autostart")
		f.lab.Virsh("kvm2", "destroy", "old")
		f.run("plan").ok().says("instance.old should run, but is off")
		f.run("start", "instance.old").ok()
		f.settled()
	})
}

// writableFiles returns the files of a domain's virtio disks on kvm2.
func (f *fleet) writableFiles(domain string) (files []string) {
	for line := range strings.Lines(f.lab.Virsh("kvm2", "domblklist", domain)) {
		if words := strings.Fields(line); len(words) == 2 && strings.HasPrefix(words[0], "vd") &&
			path.Ext(words[1]) != ".img" {
			files = append(files, words[1])
		}
	}
	return files
}

// takeWayOut writes a pattern to the overlays of a stopped guest, runs the commands that the plan prints, and checks
// that the recorded files have the pattern and the guest runs again.
func (f *fleet) takeWayOut(domain string, recorded []string, pattern string) {
	f.t.Helper()
	for _, file := range f.writableFiles(domain) {
		f.lab.Exec("kvm2", "qemu-io", "-c", "write -P "+pattern+" 1M 64k", file)
	}
	f.apply().says("instance.made is frozen")
	f.run("start", "instance.made").exits(1)
	for _, m := range f.plan().Warnings {
		for _, line := range m.Detail {
			if m.Code == "other-disks" && strings.HasPrefix(line, "  ") {
				f.lab.Exec("kvm2", "sh", "-c", line)
			}
		}
	}
	if len(recorded) != 2 {
		f.t.Fatalf("the guest has the disks %v", recorded)
	}
	for _, file := range recorded {
		f.lab.Exec("kvm2", "qemu-io", "-r", "-c", "read -P "+pattern+" 1M 64k", file)
	}
	f.apply().says("found stopped")
	f.settled()
}
