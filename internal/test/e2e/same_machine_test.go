//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// debianImage returns the path of a real Debian with cloud-init and the guest agent.
func debianImage(t *testing.T) string {
	build := exec.Command("../../../examples/lab/machines", "guest")
	build.Stderr = os.Stderr
	out, err := build.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

const erpBlocks = `
keypair "me" { public_key = file("key1.pub") }
volume "data" {
  size = "64MiB"
  pool = pool.local
}
instance "erp" {
  vcpus        = 1
  ram          = "512MiB"
  disk         = "1GiB"
  image        = image.linux
  pool         = pool.local
  keypair      = keypair.me
  keypair_user = "debian"
  nic { network = network.lan }
  attach { volume = volume.data }
  backup {
    interval = "24h"
    folder   = %q
  }
}
`

// TestDebianComesBackAsItself copies a Debian that mounts a volume as the manual says, and whose key was replaced. The
// backup is from before that, and the snapshot from afterwards.
func TestDebianComesBackAsItself(t *testing.T) {
	tier.Of(t, tier.All)
	image := debianImage(t)
	m := &month{fleet: newFleetOf(t, 2, func(*labtest.Lab) string { return image }, "")}
	m.patience = debianPatience
	m.use("e2e", "1", fmt.Sprintf(erpBlocks, t.TempDir()))
	for _, name := range []string{"key1", "key2"} {
		m.must(exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(m.dir, name)).Run())
	}
	m.apply()
	m.awaitDebian("instance.erp", "key1")
	manual, err := os.ReadFile("../../../docs/guests/volumes.md")
	m.must(err)
	recipe := regexp.MustCompile(`(?m)^mkfs\.ext4 .*\n.*/etc/fstab.*\n`).FindString(string(manual))
	m.runs("key1", "sudo sh -e <<'END'\n"+recipe+"echo orders >/srv/ledger; sync\nEND")
	m.run("backup", "erp").ok()
	var backups []wire.Backup
	decode(t, m.run("backup", "list", "erp", "-json").ok().stdout, &backups)

	m.edit("instances.np.hcl", "key1.pub", "key2.pub")
	m.isItself("instance.erp")
	m.run("snapshot", "-all-disks", "-name", "later", "erp").ok()
	m.run("stop", "-auto-approve", "erp").ok()

	for _, c := range [][]string{{"check", "-backup", backups[len(backups)-1].ID}, {"clone", "-snapshot", "later"}} {
		m.run("restore", "instance."+c[0], c[1], c[2], "-pool", "local", "-auto-approve").ok()
		m.edit("restored-"+c[0]+".np.hcl", `= "stopped"`, `= "running"`)
		m.isItself("instance." + c[0])
		m.run("stop", "-hard", "-auto-approve", c[0]).ok()
	}

	m.lab.KillHost("kvm1")
	site := &month{fleet: &fleet{
		t: t, lab: m.lab, dir: t.TempDir(), config: t.TempDir(), image: image, patience: debianPatience,
	}}
	site.use("e2e", "2", "")
	for _, name := range []string{"instances.np.hcl", "key1", "key2", "key2.pub"} {
		text, err := os.ReadFile(filepath.Join(m.dir, name))
		m.must(err)
		site.write(name, string(text))
	}
	site.edit("instances.np.hcl", `state = "stopped"`, "") // The stop of the original has written that.
	site.run("restore", "-all", "-auto-approve", "-originals-off").ok()
	site.isItself("instance.erp")
}

// awaitDebian waits until a guest has booted to the end, and can be reached at its address.
func (m *month) awaitDebian(address, key string) {
	m.t.Helper()
	m.ip = m.instance(address).NICs[0].IP
	m.retry(5*time.Second, func() error {
		_, err := m.try("22", m.key(key), "test -e /run/cloud-init/result.json && pidof qemu-ga")
		return err
	})
}

// isItself applies, and checks that a guest has its network and its data, and lets only the new key in.
func (m *month) isItself(address string) {
	m.t.Helper()
	began := time.Now()
	m.retry(time.Second, func() error { // An emulated Debian may boot for longer than an apply waits for its agent.
		r := m.run("apply", "-auto-approve")
		if !strings.Contains(r.stderr, "guest agent doesn't answer") {
			r.ok()
		}
		return r.err()
	})
	m.awaitDebian(address, "key2")
	if got := m.runs("key2", "findmnt -no FSTYPE /srv && cat /srv/ledger"); got != "ext4\norders" {
		m.t.Errorf("%s has %q in /srv", address, got)
	}
	_, err := m.try("22", m.key("key1"), "true")
	if err == nil || !strings.Contains(err.Error(), "unable to authenticate") {
		m.t.Errorf("a login to %s with the replaced key: %v", address, err)
	}
	m.t.Logf("%s was up after %s with %s", address, time.Since(began).Round(time.Second),
		m.runs("key2", "ip -brief -4 address show scope global; sudo grep -rh ^Name= /etc/systemd/network 2>/dev/null"))
}

// oldWindows is a domain as virt-manager made them years ago. Its text wants the folder of its disks.
const oldWindows = `<domain type='qemu'><name>win</name><memory unit='MiB'>64</memory><vcpu>2</vcpu>
<os><type machine='pc-i440fx-5.2'>hvm</type></os><clock offset='localtime'/>
<cpu mode='custom'><model>Nehalem</model><topology sockets='1' cores='2' threads='1'/></cpu>
<devices>
<disk type='file'><driver type='qcow2'/><source file='%[1]s/a.qcow2'/><target dev='hda' bus='ide'/>
  <iotune><total_iops_sec>900</total_iops_sec></iotune></disk>
<disk type='file'><driver type='qcow2'/><source file='%[1]s/b.qcow2'/><target dev='sda' bus='sata'/>
  <serial>WD-1234</serial></disk>
<disk type='file'><driver type='qcow2'/><source file='%[1]s/c.qcow2'/><target dev='vda' bus='virtio'/>
  <serial>logs</serial></disk>
<interface type='bridge'><source bridge='br0'/><model type='e1000'/>
  <address type='pci' slot='7'/></interface>
<sound model='ac97'/>
</devices></domain>`

// TestAdoptedGuestComesBackAsItself makes a second guest from a backup of an adopted one, and from the trash.
func TestAdoptedGuestComesBackAsItself(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, fmt.Sprintf("backup {\ninterval = \"24h\"\nfolder = %q\n}\n", t.TempDir()))
	const folder = "/var/lib/libvirt/images"
	f.lab.Exec("kvm1", "sh", "-ec", `for disk in a b c; do qemu-img convert -O qcow2 "$1" "$0/$disk.qcow2"; done
		echo "$2" | virsh define /dev/stdin`, folder, f.image, fmt.Sprintf(oldWindows, folder))
	f.run("adopt", "win").ok()
	f.apply()
	f.run("backup", "win").ok()
	f.run("restore", "win", "-auto-approve").ok()
	var backups []wire.Backup
	decode(t, f.run("backup", "list", "win", "-json").ok().stdout, &backups)
	card := regexp.MustCompile(`(?s)<model type='e1000'/>.*?(<address.*?>)`)
	original := f.lab.Virsh("kvm1", "dumpxml", "--inactive", "win")

	var trashed string
	for _, item := range f.status().Trash {
		if item.Source != nil {
			trashed = strings.TrimPrefix(item.Source.Address, "trash.")
		}
	}
	for _, c := range [][]string{{"again", "-backup", backups[0].ID}, {"held", "-trash", trashed}} {
		f.run("restore", "instance."+c[0], c[1], c[2], "-pool", "local", "-auto-approve").ok().says("its <sound>")
		f.edit("restored-"+c[0]+".np.hcl", `= "stopped"`, `= "running"`)
		f.apply()
		text := f.lab.Virsh("kvm1", "dumpxml", "--inactive", f.instance("instance."+c[0]).Domain)
		for _, want := range []string{
			`machine='pc-i440fx-5.2'`, `<clock offset='localtime'`, `>Nehalem<`, `sockets='1'.* cores='2'`,
			`bus='ide'/>\s*<iotune>\s*<total_iops_sec>900<`, `(?s)bus='sata'/>.{0,99}<serial>WD-1234<`,
			`(?s)bus='virtio'/>.{0,99}<serial>logs<`, `(?s)<model type='e1000'/>\s*(<[^a][^>]*>\s*)*` +
				regexp.QuoteMeta(card.FindStringSubmatch(original)[1]),
		} {
			if !regexp.MustCompile(want).MatchString(text) {
				t.Fatalf("%s lacks %s:\n%s", c[0], want, text)
			}
		}
	}
}
