//go:build lab

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	erp = "instance.erp"
	// debianPatience is the timeout for a whole Debian, whose emulated boot takes over a minute of processor time.
	debianPatience = 20 * time.Minute
)

// TestAppliance adopts a Debian server from an OVA. Nothing is edited, neither in the guest nor in the written blocks.
func TestAppliance(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	a := newApplianceFleet(t)
	a.adopt("erp.ova")
	firstBoot := a.isItself()
	// VMware stores the UUID's bytes as the OVF has them, and Linux reads the first three fields in reverse.
	const uuid = "2c1b0a42-4e3d-605f-7182-93a4b5c6d7e8"
	a.answers("cat /sys/class/dmi/id/product_uuid", uuid)
	a.answers("cat /sys/class/net/ens192/address", "00:50:56:8a:11:22")
	a.answers("echo moved in | tee /srv/note >/root/note; sync", "")

	a.must(os.Remove(filepath.Join(a.dir, "erp.ova")))
	a.settled()
	a.hasNoCopy()

	a.drainHost()
	if a.isItself() != firstBoot {
		t.Error("the drain restarted the guest")
	}
	a.run("reboot", "-auto-approve", "-hard", erp).ok()
	if a.isItself() == firstBoot {
		t.Error("the guest wasn't restarted")
	}
	a.answers("cat /sys/class/dmi/id/product_uuid /srv/note /root/note", uuid+"\nmoved in\nmoved in")
	a.settled()
	a.hasNoCopy()
}

// TestLostBootEntry follows the manual's remedy for a loader that only VMware's boot entry knew.
func TestLostBootEntry(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	a := newApplianceFleet(t)
	a.adopt("no-fallback.ova")
	console := a.begin("console", erp)
	converse(console, "Shell> ", `FS0:\EFI\debian\shimx64.efi`)
	converse(console, "Welcome to GRUB", "")
	console.stdin.Close()
	console.wait().ok()
	firstBoot := a.isItself()
	a.ssh(`echo 'grub-efi-amd64 grub2/force_efi_extra_removable boolean true' | debconf-set-selections
		grub-install --force-extra-removable; sync`)

	// The new boot entry moves with the guest.
	a.drainHost()
	serial := a.serial(erp)
	a.run("reboot", "-auto-approve", "-hard", erp).ok()
	a.hears(serial, `starting Boot\w+ "debian"`)
	a.hears(serial, "Booting .Debian")

	// The fallback path serves where the entry is lost again.
	in := a.instance(erp)
	a.lab.Virsh(in.HostName, "destroy", in.Domain)
	a.must(os.Remove(a.variablesFile(erp)))
	a.run("start", "-auto-approve", erp).ok()
	if a.isItself() == firstBoot {
		t.Error("the guest wasn't restarted")
	}
}

// applianceFleet is a fleet of two hosts for the server of [labtest.Lab.Appliance].
type applianceFleet struct {
	*fleet
	folder string          // of the exported server
	cache  string          // the user's cache folder
	desk   labtest.Machine // a neighbour in the server's old subnet
}

func newApplianceFleet(t *testing.T) *applianceFleet {
	t.Helper()
	a := &applianceFleet{fleet: newCounterFleet(t, 2, ""), cache: t.TempDir()}
	a.folder, a.desk = a.lab.Appliance(), a.lab.Machine("desk", 200)
	a.patience, a.via = debianPatience, []string{"env", "XDG_CACHE_HOME=" + a.cache}
	a.shell(`ip -n "$0" addr add 10.98.0.1/24 dev eth0`, a.desk.Netns)
	// Without shared storage a drain copies the disks. The server's network is not the lab's subnet.
	a.editSpec(`(?s)pool "shared" \{.*?\}`, "")
	a.editSpec(`(?s)cidr .*?\]`, "")
	return a
}

// adopt makes an instance of one of the server's OVAs.
func (a *applianceFleet) adopt(ova string) {
	a.t.Helper()
	a.shell(`cp "$0" erp.ova`, filepath.Join(a.folder, ova))
	a.t.Log(a.run("adopt", "erp.ova", "-network", "VM Network=lan").ok().stdout)
	a.apply()
}

// drainHost drains the server's host.
func (a *applianceFleet) drainHost() {
	a.t.Helper()
	from := a.instance(erp).HostName
	a.drain(strings.TrimPrefix(from, "kvm"))
	a.apply()
	if in := a.instance(erp); in.HostName == from {
		a.t.Fatalf("the guest is still on %s", from)
	}
}

// trySSH runs a script in the server. It connects to the old address, and accepts only the old host key.
func (a *applianceFleet) trySSH(script string) (string, error) {
	line := append(a.desk.CommandPrefix(), "ssh", "-F", "none", "-i", filepath.Join(a.folder, "key"),
		"-o", "UserKnownHostsFile="+filepath.Join(a.folder, "known_hosts"), "-o", "StrictHostKeyChecking=yes",
		"-o", "UpdateHostKeys=no", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=60",
		"root@10.98.0.50", "set -e; "+script)
	cmd := exec.CommandContext(a.t.Context(), line[0], line[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// ssh is trySSH for a script that must succeed.
func (a *applianceFleet) ssh(script string) string {
	a.t.Helper()
	out, err := a.trySSH(script)
	a.must(err)
	return out
}

func (a *applianceFleet) answers(script, want string) {
	a.t.Helper()
	if got := a.ssh(script); got != want {
		a.t.Errorf("%s: the guest answers %q, want %q", script, got, want)
	}
}

// isItself waits until the server answers ssh, checks its name and its data, and returns the ID of its boot.
func (a *applianceFleet) isItself() (boot string) {
	a.t.Helper()
	err := tooltest.Retry(2*time.Second, debianPatience, func() (err error) {
		boot, err = a.trySSH("cat /proc/sys/kernel/random/boot_id")
		return err
	})
	if err != nil {
		a.t.Fatalf("%v\n%s", err, a.lastWords(erp))
	}
	sum, err := os.ReadFile(filepath.Join(a.folder, "data.sha256"))
	a.must(err)
	a.answers("hostname; echo 1 >/proc/sys/vm/drop_caches; sha256sum /srv/ledger",
		"erp\n"+strings.TrimSpace(string(sum)))
	return boot
}

// hasNoCopy fails the test if a host has an image, or if the user's folders and the guest's pool hold more than its
// two disks.
func (a *applianceFleet) hasNoCopy() {
	a.t.Helper()
	for host, images := range a.cached() {
		same(a.fleet, "images of "+host, images, nil)
	}
	var large, volumes []string
	pool := a.lab.Host(a.instance(erp).HostName).Local.Outside
	for _, root := range []string{a.dir, a.config, a.cache, pool} {
		a.must(filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Size() > 4<<20 && filepath.Ext(path) != ".wal" { // The record's log is preallocated.
				large = append(large, path)
			}
			return err
		}))
	}
	for _, v := range a.status().Volumes {
		volumes = append(volumes, filepath.Join(pool, filepath.Base(v.Path)))
	}
	same(a.fleet, "large files", large, volumes)
}

// converse reads a console up to a prompt, and types a line unless that is empty.
func converse(console *process, prompt, line string) {
	console.t.Helper()
	var heard []byte
	for !bytes.HasSuffix(heard, []byte(prompt)) {
		b, err := console.out.ReadByte()
		if err != nil {
			console.t.Fatalf("the console never said %q: %v\n%q\n%s", prompt, err, heard, console.stderr.String())
		}
		heard = append(heard, b)
	}
	if line == "" {
		return
	}
	if _, err := io.WriteString(console.stdin, line+"\r"); err != nil {
		console.t.Fatal(err)
	}
}
