//go:build lab

package e2e

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const imported = `
image "appliance" {
  source     = "appliance.ova"
  properties = { os_admin_user = "ada", hw_disk_bus = "ide", hw_machine_type = "pc" }
}

image "packed" { source = "packed.raw.zst" }

instance "imported" {
  image  = image.appliance
  flavor = flavor.tiny
  pool   = pool.local
  host   = host.kvm["1"]
  nic { network = network.lan }
}

instance "keyless" {
  image  = image.packed
  flavor = flavor.tiny
  pool   = pool.local
  host   = host.kvm["1"]
  state  = "stopped"
}
`

// TestImportedImages boots a guest from an OVA, and moves it to another host after the converted file is gone.
// It also checks what plan and apply say about logging in.
func TestImportedImages(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, imported)
	f.via = []string{"env", "XDG_CACHE_HOME=" + f.config} // The test removes files from the cache.
	f.shell(`qemu-img convert -f qcow2 -O vmdk -o subformat=streamOptimized "$0" disk1.vmdk
		touch a.ovf; tar -cf appliance.ova a.ovf disk1.vmdk
		qemu-img convert -f qcow2 -O raw "$0" packed.raw; zstd -q -1 --rm packed.raw`, f.lab.GuestImage())

	planned := f.run("plan", "-detailed-exitcode", "-out", "saved").exits(2).
		says("instance.keyless has no SSH key or password")
	if strings.Contains(planned.stdout, "instance.imported has no") {
		t.Errorf("a warning about a machine with accounts of its own:\n%s", planned.stdout)
	}
	applied := f.run("apply", "saved").ok()
	want := "novaplan ssh imported\n"
	if !strings.HasSuffix(applied.stdout, want) {
		t.Errorf("apply doesn't end with %q:\n%s", want, applied.stdout)
	}
	f.hears(f.log("instance.imported"), `identity: name=imported`)
	cached := f.cached()["kvm1"]
	if len(cached) != 2 {
		t.Errorf("the pool has %v", cached)
	}
	for _, name := range cached {
		f.shell(`qemu-img compare -U -f qcow2 -F qcow2 "$0" "$1"`, f.lab.GuestImage(),
			filepath.Join(f.lab.Host("kvm1").Local.Outside, name))
	}
	f.settled()

	before := f.ticks("instance.imported")
	f.shell(`find "$0" -name 'converted-*.image' -print -delete | grep -q .`, f.config)
	f.edit("instances.np.hcl", `host.kvm["1"]`+"\n  nic", `host.kvm["2"]`+"\n  nic")
	f.apply()
	f.ranOn(before)
	f.shell(`name=np-image-$(sha256sum appliance.ova | cut -c-64).qcow2
		qemu-img compare -U -s -f qcow2 -F qcow2 "$0/$name" "$1"/np-image-*.qcow2`,
		f.lab.Host("kvm1").Local.Outside, f.lab.Host("kvm2").Local.Outside)
}

// shell runs a script in the fleet's folder, with arguments from $0 on.
func (f *fleet) shell(script string, args ...string) {
	f.t.Helper()
	cmd := exec.CommandContext(within(f.t), "sh", append([]string{"-ec", script}, args...)...)
	cmd.Dir = f.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		f.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

const withDataDisk = `
image "erp" { source = "erp.ovf" }

volume "data" {
  image = image.erp
  disk  = 2
  size  = "16MiB"
  pool  = pool.local
}

instance "erp" {
  image  = image.erp
  flavor = flavor.tiny
  pool   = pool.local
  host   = host.kvm["1"]
  state  = "stopped"
  attach { volume = volume.data }
}
`

// TestImportedVolume fills a volume from the second disk of an OVF, and checks that the guest has that file.
func TestImportedVolume(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, withDataDisk)
	f.shell(`for d in root data; do
			yes $d | head -c 8M > $d.raw; qemu-img convert -f raw -O vmdk -o subformat=streamOptimized $d.raw $d.vmdk
		done
		echo '<Envelope><References><File id="r" href="root.vmdk"/><File id="d" href="data.vmdk"/></References>
		<DiskSection><Disk fileRef="d"/><Disk fileRef="r" boot="true"/></DiskSection></Envelope>' > erp.ovf`)
	f.apply()
	pool, name := f.lab.Host("kvm1").Local.Outside, filepath.Base(f.status().Volumes[0].Path)
	f.shell(`qemu-img compare -f raw -F qcow2 data.raw "$0/$1"; qemu-img info "$0/$1" | grep -q 'virtual size: 16 MiB'
		qemu-img compare -f raw -F qcow2 root.raw "$0"/np-image-*.qcow2`, pool, name)
	f.wantInXML("instance.erp", map[string]int{name + "'/>": 1})
	f.settled()
}

const withOwnDisks = `
volume "disk" {
  count  = 2
  source = "erp.ova"
  disk   = count.index + 1
  size   = "16MiB"
  pool   = pool.local
}

instance "erp" {
  flavor = flavor.tiny
  state  = "stopped"
  attach {
    volume = volume.disk[0]
    boot   = true
  }
  attach { volume = volume.disk[1] }
}
`

// TestVolumesFromAnAppliance fills a guest's volumes from an OVA, and checks that nothing else has or needs its disks.
func TestVolumesFromAnAppliance(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, withOwnDisks)
	f.via = []string{"env", "XDG_CACHE_HOME=" + f.config}
	f.shell(`for d in 0 1; do
			yes $d | head -c 8M > $d.raw; qemu-img convert -f raw -O vmdk -o subformat=streamOptimized $d.raw $d.vmdk
		done
		echo '<Envelope><References><File id="r" href="0.vmdk"/><File id="d" href="1.vmdk"/></References>
		<DiskSection><Disk fileRef="r"/><Disk fileRef="d"/></DiskSection></Envelope>' > erp.ovf
		tar -cf erp.ova --remove-files erp.ovf 0.vmdk 1.vmdk`)
	f.apply()
	pool := f.lab.Host("kvm1").Local.Outside
	for i, v := range f.status().Volumes {
		f.shell(`qemu-img compare -f raw -F qcow2 "$0.raw" "$1"; ! qemu-img info "$1" | grep backing`,
			strconv.Itoa(i), filepath.Join(pool, filepath.Base(v.Path)))
	}
	f.shell(`rm erp.ova; ! find "$0/novaplan/images" "$1" -name '*image*' -type f | grep .`, f.config, pool)
	f.settled()
}
