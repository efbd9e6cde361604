//go:build lab

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const toInstall = `
image "installer" { source = "installer.iso" }

instance "new" {
  flavor           = flavor.tiny
  pool             = pool.local
  shutdown_timeout = "0s"
  update { min_healthy_time = "0s" }
  cdrom { image = image.installer }
}
`

// bootSector returns a sector of 16-bit code that writes a line to the serial port, runs the given code, and halts.
// It starts in no time, which an operating system wouldn't.
func bootSector(line string, code ...byte) []byte {
	sector := make([]byte, 512)
	copy(sector, slices.Concat([]byte{
		0x31, 0xc0, 0x8e, 0xd8, 0x8e, 0xc0, // ds = es = 0
		0xbe, 0x00, 0x7d, 0xba, 0xf8, 0x03, // si = the line, dx = the serial port
		0xac, 0xee, 0x3c, '\n', 0x75, 0xfa, // write bytes up to the line break
	}, code, []byte{0xf4, 0xeb, 0xfd}))
	copy(sector[0x100:], line+"\n")
	copy(sector[510:], "\x55\xaa")
	return sector
}

// writeInstaller makes a bootable ISO, which copies a system to the first disk and resets the machine.
func (f *fleet) writeInstaller() {
	f.t.Helper()
	installer := bootSector("installer runs",
		0xb8, 0x01, 0x03, 0xbb, 0x00, 0x7e, // write one sector, the one behind this
		0xb9, 0x01, 0x00, 0xba, 0x80, 0x00, 0xcd, 0x13, // to the start of the disk, through the BIOS
		0xb0, 0x06, 0xba, 0xf9, 0x0c, 0xee) // reset
	tree := f.t.TempDir()
	boot := slices.Concat(installer, bootSector("system runs"), make([]byte, 1024))
	if err := os.WriteFile(filepath.Join(tree, "boot"), boot, 0o600); err != nil {
		f.t.Fatal(err)
	}
	out, err := exec.CommandContext(within(f.t), "xorriso", "-as", "mkisofs", "-b", "boot", "-no-emul-boot",
		"-boot-load-size", "4", "-o", filepath.Join(f.dir, "installer.iso"), tree).CombinedOutput()
	if err != nil {
		f.t.Fatalf("xorriso: %v\n%s", err, out)
	}
}

// wantInXML fails the test unless an instance's current XML has each text that often.
func (f *fleet) wantInXML(address string, counts map[string]int) {
	f.t.Helper()
	in := f.instance(address)
	xml := f.lab.Virsh(in.HostName, "dumpxml", in.Domain)
	for text, want := range counts {
		if got := strings.Count(xml, text); got != want {
			f.t.Errorf("%s has %q %d times, want %d:\n%s", address, text, got, want, xml)
		}
	}
}

// TestInstall installs a guest from an ISO onto an empty disk, moves it, and takes the ISO away.
func TestInstall(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const guest, drive, medium = "instance.new", "device='cdrom'", "/np-image-"
	f := newFleet(t, toInstall)
	f.writeInstaller()
	f.apply()
	serial := f.log(guest)
	f.hears(serial, "installer runs")
	f.hears(serial, "system runs")

	f.run("migrate", guest).ok()
	f.wantInXML(guest, map[string]int{drive: 1, medium: 1})

	// Installers end by opening the tray and restarting the machine, which closes it again.
	in, serial := f.instance(guest), f.serial(guest)
	f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain,
		`{"execute": "blockdev-open-tray", "arguments": {"id": "ua-np-cdrom0"}}`)
	f.lab.Virsh(in.HostName, "reset", in.Domain)
	f.hears(serial, "system runs")

	f.edit("instances.np.hcl", "cdrom { image = image.installer }", "")
	f.apply().says("ejected")
	f.wantInXML(guest, map[string]int{drive: 1, medium: 0})
	f.settled()

	f.run("migrate", "-cold", guest).ok()
	f.hears(f.log(guest), "system runs")
	f.wantInXML(guest, map[string]int{drive: 0})
	f.whole(func(string) bool { return true }, guest)
}

// fromNetwork shows its firmware's messages on the serial port, and has devices that novaplan doesn't know.
const fromNetwork = `
instance "new" {
  flavor           = flavor.tiny
  pool             = pool.local
  shutdown_timeout = "0s"
  boot_order       = ["disk", "network"]
  nic { network = network.lan }
  update { min_healthy_time = "0s" }
  xml_patch {
    add = "/domain/os"
    xml = "<bios useserial='yes'/>"
  }
  xml_patch {
    add = "/domain/devices"
    xml = "<interface type='bridge'><mac address='52:54:00:00:00:09'/><source bridge='br0'/></interface>"
  }
  # more
}
`

// TestNetworkBootAndPatch checks that the firmware asks the network for a system. A patch that the host refuses must
// leave the guest able to start.
func TestNetworkBootAndPatch(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const guest = "instance.new"
	f := newCounterFleet(t, 1, fromNetwork)
	f.apply()
	f.hears(f.log(guest), `net0: .* \(open\)`)
	f.settled()

	f.edit("instances.np.hcl", "# more", `xml_patch { remove = "/domain/devices/rng[@model='other']" }`)
	f.run("apply", "-auto-approve").exits(1).says("xml_patch 3", "no rng meets the condition")
	f.run("reboot", "-hard", guest).ok()
	f.edit("instances.np.hcl", "'other'", "'virtio'")
	f.apply().says("takes effect at its next start")
	f.wantInXML(guest, map[string]int{"<rng": 1})
	f.run("reboot", "-hard", guest).ok()
	f.wantInXML(guest, map[string]int{"<rng": 0, "<interface": 2})
	f.settled()
}

// TestPatchOfAnAdoptedGuest edits libvirt's own document, which must get each edit once however often it is defined.
func TestPatchOfAnAdoptedGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const guest, uuid, disk = "instance.old", "3a81e791-b43e-4bea-b454-3e42bb188df2", "/srv/shared/old.qcow2"
	f := newCounterFleet(t, 1, `
instance "old" {
  adopt { uuid = "`+uuid+`" }
  flavor           = flavor.tiny
  shutdown_timeout = "0s"
  update { min_healthy_time = "0s" }
  # patch
}`)
	f.lab.Exec("kvm1", "qemu-img", "create", "-f", "qcow2", disk, "128M")
	f.lab.Exec("kvm1", "sh", "-c", `echo "$0" | virsh create /dev/stdin && virsh dumpxml old | virsh define /dev/stdin`,
		`<domain type="qemu"><name>old</name><uuid>`+uuid+`</uuid><memory unit="MiB">128</memory>`+
			`<os><type>hvm</type></os><devices><watchdog model="ib700"/><disk type="file"><driver type="qcow2"/>`+
			`<source file="`+disk+`"/><target dev="vda"/></disk></devices></domain>`)
	f.apply()
	f.edit("instances.np.hcl", "# patch", `xml_patch { remove = "/domain/devices/watchdog" }
  xml_patch {
    add = "/domain/devices"
    xml = <<-EOT
      <rng model='virtio'><backend model='random'>/dev/urandom</backend></rng>
      <interface type='bridge'><mac address='52:54:00:00:00:09'/><source bridge='br0'/></interface>
    EOT
  }`)
	f.apply()
	f.run("reboot", "-hard", guest).ok()
	f.wantInXML(guest, map[string]int{"<watchdog": 0, "<rng ": 1, "<interface ": 1})
	f.settled()
}
