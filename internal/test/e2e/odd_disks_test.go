//go:build lab

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const oddDomain = `<domain type="qemu"><name>odd</name><uuid>0b0b0b0b-0000-4000-8000-000000000002</uuid>
<memory unit="MiB">128</memory><vcpu>1</vcpu><os><type arch="x86_64" machine="pc">hvm</type></os><devices>
<disk type="file" device="disk"><driver type="qcow2"/><source file="/var/lib/libvirt/a/odd.qcow2"/>
<target dev="vda" bus="virtio"/></disk>
<disk type="file" device="disk"><driver type="raw"/><source file="/var/lib/libvirt/a/odd.img"/>
<target dev="vdb" bus="virtio"/></disk></devices></domain>`

const oddInstance = `
pool "a" { path = "/var/lib/libvirt/a" }
pool "b" { path = "/var/lib/libvirt/b" }

flavor "odd" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "9MiB"
}

instance "odd" {
  adopt { uuid = "0b0b0b0b-0000-4000-8000-000000000002" }
  state            = "running"
  flavor           = flavor.odd
  pool             = pool.a
  shutdown_timeout = "1s"
  backup {
    interval = "24h"
    folder   = "backups"
  }
}
`

// TestOddSizesSurvive takes a compressed qcow2 disk and a raw one, both with an odd number of sectors, through
// everything that copies disks.
func TestOddSizesSurvive(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const odd, size = "instance.odd", 8<<20 + 512
	f := newLinuxFleet(t, 2, oddInstance)
	xml, want := filepath.Join(f.lab.Shared.Outside, "odd.xml"), filepath.Join(f.lab.Shared.Outside, "want.img")
	if err := os.WriteFile(xml, []byte(oddDomain), 0o644); err != nil {
		t.Fatal(err)
	}
	f.lab.Exec("kvm1", "sh", "-ec", fmt.Sprintf(`cd /var/lib/libvirt; mkdir a; truncate -s %d "$0"
		qemu-io -f raw -c "write -P 7 %d 1M" "$0"; cp "$0" a/odd.img; qemu-img convert -c -O qcow2 "$0" a/odd.qcow2`,
		size, size-1<<20), want)
	f.lab.Virsh("kvm1", "define", xml)
	f.lab.Virsh("kvm1", "start", "odd")
	f.apply()
	check := func(after string) {
		t.Helper()
		host := f.instance(odd).HostName
		for dev, file := range f.disksOf(odd) {
			f.lab.Exec(host, "qemu-img", "compare", "-U", want, file)
			info := f.lab.Exec(host, "qemu-img", "info", "-U", file)
			if !strings.Contains(info, fmt.Sprint(size, " bytes")) {
				t.Errorf("%s after %s:\n%s", dev, after, info)
			}
		}
	}
	f.run("backup", odd).ok()
	f.run("snapshot", "-all-disks=false", "-name", "odd", odd).ok()
	f.run("migrate", odd).ok()
	check("a live migration")
	f.edit("instances.np.hcl", "pool.a", "pool.b")
	f.apply()
	check("a move of the running guest")
	f.run("backup", odd).ok()
	f.edit("instances.np.hcl", `"running"`, `"stopped"`)
	f.apply()
	f.run("backup", odd).ok()
	f.run("migrate", odd).ok()
	check("a cold migration")
	f.run("restore", odd, "-auto-approve").ok()
	check("a restore")
}
