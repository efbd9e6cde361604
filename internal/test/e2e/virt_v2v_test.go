//go:build lab

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestVirtV2V converts the Debian server with virt-v2v, and adopts and drains the domain that it writes.
func TestVirtV2V(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	if _, err := exec.LookPath("virt-v2v"); err != nil {
		tooltest.Missing(t, "virt-v2v", "install-all")
	}
	a := newApplianceFleet(t)
	a.convert("kvm1")
	a.run("adopt", "erp").ok().says("migrate live, drain")
	a.apply()
	a.run("start", "-auto-approve", erp).ok()

	// This release of virt-v2v doesn't keep the card's name, so the guest gets the manual's remedy.
	console := a.begin("console", erp)
	converse(console, "erp login: ", "root")
	converse(console, "Password: ", "appliance")
	converse(console, "root@erp:~# ", `printf '[Match]\nMACAddress=00:50:56:8a:11:22\n[Link]\nName=ens192\n' `+
		`>/etc/systemd/network/10-ens192.link; ip -br link; udevadm control --reload; udevadm trigger -c add -s net`)
	converse(console, "enp", "") // The list shows the name that the card had until now.
	firstBoot := a.isItself()
	console.stdin.Close()
	console.wait().ok()
	a.answers("findmnt -no SOURCE /; findmnt -no SOURCE /srv", "/dev/vda2\n/dev/vdb")

	a.drainHost()
	if a.isItself() != firstBoot {
		t.Error("the drain restarted the guest")
	}
	a.settled()

	// Its firmware and its disks serve on the new host too.
	a.run("reboot", "-auto-approve", "-hard", erp).ok()
	if a.isItself() == firstBoot {
		t.Error("the guest wasn't restarted")
	}
}

// convert runs virt-v2v on a host, and defines the domain.
func (a *applianceFleet) convert(host string) {
	a.t.Helper()
	a.lab.Virsh(host, "pool-define-as default dir --target /var/lib/libvirt/images; pool-start default")
	// libguestfs boots a helper with the machine's kernel. A container has none, so the server's own is used.
	work, tree := a.t.TempDir(), filepath.Join(a.folder, "tree")
	modules, err := filepath.Glob(tree + "/lib/modules/*")
	a.must(err)
	a.t.Log(a.lab.Exec(host, "env", "TMPDIR="+work, "LIBGUESTFS_CACHEDIR="+work, "LIBGUESTFS_BACKEND=direct",
		"SUPERMIN_KERNEL="+tree+"/vmlinuz", "SUPERMIN_MODULES="+modules[0],
		"SUPERMIN_KERNEL_VERSION="+filepath.Base(modules[0]),
		"virt-v2v", "-i", "ova", filepath.Join(a.folder, "erp.ova"), "-o", "libvirt", "-os", "default", "-of", "qcow2",
		"--bridge", "br0"))

	// On a host without KVM, virt-v2v can't define its domain, gives it no ACPI, and leaves the XML behind.
	// The lab's hosts have no vsock device either.
	left, err := filepath.Glob(work + "/v2vlibvirt*.xml")
	if err != nil || len(left) != 1 {
		a.t.Fatalf("virt-v2v has left %v: %v", left, err)
	}
	text, err := os.ReadFile(left[0])
	a.must(err)
	emulate := strings.NewReplacer("type='kvm'", "type='qemu'", "<features/>", "<features><acpi/><apic/></features>")
	definition := emulate.Replace(regexp.MustCompile(`<vsock [^>]*/>`).ReplaceAllString(string(text), ""))
	a.must(os.WriteFile(left[0], []byte(definition), 0o600))
	a.lab.Virsh(host, "define", left[0])
}
