//go:build lab

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// scribe declares a guest that keeps counting on its root disk and on a volume, and reads each number back from the
// disk before it writes the next. The first block that it wrote must stay too.
const scribe = `
volume "data" {
  size = "16MiB"
  pool = pool.local # volume

  trash_retention = "0s"
}

instance "scribe" {
  flavor          = flavor.tiny
  image           = image.linux
  pool            = pool.local # instance
  trash_retention = "0s"
  user_data       = <<-EOT
    #!/bin/sh
    for disk in /sys/block/vd*; do
      [ "$(cat $disk/serial)" = data ] && data=/dev/$(basename $disk)
    done
    put() { echo "$3 " | dd of=$1 bs=512 seek=$2 conv=notrunc,fsync 2>/dev/null; }
    get() { dd if=$1 bs=512 skip=$2 count=1 2>/dev/null | head -n 1 | tr -dc a-z0-9; }
    put $data 0 first; put /dev/vda 250000 first
    n=0
    while put $data 9000 $n; put /dev/vda 260000 $n; usleep 200000; do
      echo 3 >/proc/sys/vm/drop_caches
      got="$(get $data 0) $(get /dev/vda 250000) $(get $data 9000) $(get /dev/vda 260000)"
      [ "$got" = "first first $n $n" ] || lost="$lost<$n: $got>"
      echo "scribe lost $${lost:-nothing}" >/dev/ttyS0
      n=$((n + 1))
    done
  EOT
  attach { volume = volume.data }
}
`

// TestDataSurvivesMoves moves a writing guest's disks to shared storage, drains its host with its volume still local,
// and then lets the disks and the volume change places.
func TestDataSurvivesMoves(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	const guest = "instance.scribe"
	f := newFleet(t, scribe)
	f.apply()
	f.hears(f.log(guest), `scribe lost`)
	before, was := f.ticks(guest), f.instance(guest).HostName
	check := func(shared int) {
		t.Helper()
		f.apply()
		serial := f.serial(guest)
		f.hears(serial, `scribe lost`)
		if line := f.hears(serial, `scribe lost`); !strings.Contains(line, "nothing") {
			t.Fatal(line)
		}
		in := f.instance(guest)
		for _, flags := range [][]string{nil, {"--inactive"}} {
			disks := f.lab.Virsh(in.HostName, append([]string{"domblklist", in.Domain}, flags...)...)
			if strings.Count(disks, f.lab.Shared.Inside+"/np-") != shared {
				t.Fatalf("want %d disks on shared storage %v:\n%s", shared, flags, disks)
			}
		}
	}
	f.edit("instances.np.hcl", "pool.local # instance", "pool.shared # instance")
	check(2)
	f.drain(strings.TrimPrefix(was, "kvm"))
	check(2)
	for _, file := range f.files() {
		if strings.HasPrefix(file, was+" ") {
			t.Errorf("the drained host keeps %s", file)
		}
	}
	f.edit("instances.np.hcl", "pool.shared # instance", "pool.local # instance")
	f.edit("instances.np.hcl", "pool.local # volume", "pool.shared # volume")
	check(1)
	f.ranOn(before)
	f.settled()
}

// mixedDisks is a domain without an operating system: an overlay, a raw disk that is named by pool and volume, a disk
// on shared storage and an ISO file. Its arguments are a name, a digit and its firmware.
const mixedDisks = `<domain type='qemu'>
  <name>%[1]s</name><uuid>0a0a0a0a-0000-4000-8000-00000000000%[2]d</uuid>
  <memory unit='MiB'>32</memory><vcpu>1</vcpu>
  <os><type arch='x86_64' machine='pc'>hvm</type>%[3]s</os><features><acpi/></features>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='qcow2'/>
      <source file='/var/lib/libvirt/old/%[1]s.qcow2'/>
      <backingStore type='file'><format type='raw'/><source file='/var/lib/libvirt/old/base.img'/></backingStore>
      <target dev='vda' bus='virtio'/></disk>
    <disk type='volume' device='disk'><driver name='qemu' type='raw'/>
      <source pool='extra' volume='%[1]s.img'/><target dev='vdb' bus='virtio'/></disk>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/>
      <source file='/srv/shared/%[1]s.img'/><target dev='vdc' bus='virtio'/></disk>
    <disk type='file' device='cdrom'><driver name='qemu' type='raw'/>
      <source file='/var/lib/libvirt/iso/setup.iso'/><target dev='hda' bus='ide'/><readonly/></disk>
    <graphics type='vnc' autoport='yes' listen='127.0.0.1' passwd='sesame'/>
  </devices>
</domain>`

const idleFirmware = `<loader readonly='yes' type='pflash'>/srv/shared/idle.want</loader>
  <nvram>/var/lib/libvirt/old/idle.fd</nvram>`

const mixedDisksFiles = `set -e; cd /var/lib/libvirt; mkdir -p old extra iso
head -c 4M /dev/urandom >old/base.img; head -c 1M /dev/urandom >iso/setup.iso
echo boot entries >old/idle.fd
for name in busy idle; do
  qemu-img create -q -f qcow2 -F raw -b $PWD/old/base.img old/$name.qcow2 4M
  qemu-io -c 'write -P 7 64k 64k' old/$name.qcow2
  qemu-img convert old/$name.qcow2 /srv/shared/$name.want
  cp /srv/shared/$name.want extra/$name.img; cp /srv/shared/$name.want /srv/shared/$name.img
done`

const mixedDisksSpec = `
flavor "old" {
  vcpus = 1
  ram   = "32MiB"
  disk  = "4MiB"
}

instance "busy" {
  adopt { uuid = "0a0a0a0a-0000-4000-8000-000000000001" }
  flavor = flavor.old
  # pool of busy
}

instance "idle" {
  adopt { uuid = "0a0a0a0a-0000-4000-8000-000000000002" }
  flavor = flavor.old
  state  = "stopped"
  # pool of idle
}
`

// TestAdoptedDisksMove drains a running and a stopped adopted guest to a host that lacks their folders, brings them
// back while their old files are in the trash, and gathers their disks in one pool.
func TestAdoptedDisksMove(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newLinuxFleet(t, 2, mixedDisksSpec)
	f.lab.Exec("kvm1", "sh", "-c", mixedDisksFiles)
	f.lab.Virsh("kvm1", "pool-create-as", "extra", "dir", "--target", "/var/lib/libvirt/extra")
	names := []string{"busy", "idle"}
	for i, name := range names {
		f.write(name+".xml", fmt.Sprintf(mixedDisks, name, i+1, map[string]string{"idle": idleFirmware}[name]))
		f.lab.Virsh("kvm1", "define", f.dir+"/"+name+".xml")
		f.lab.Virsh("kvm1", "autostart", name)
	}
	f.lab.Virsh("kvm1", "start", "busy")
	f.apply()
	check := func(host, pattern string) {
		t.Helper()
		t.Log(f.apply().stdout)
		f.lab.Exec(host, "grep", "boot entries", "/var/lib/libvirt/old/idle.fd")
		for _, name := range names {
			text := f.lab.Virsh(host, "dumpxml", "--inactive", "--security-info", name)
			var files []string
			for _, m := range regexp.MustCompile(`<source file='(.*?)'`).FindAllStringSubmatch(text, -1) {
				files = append(files, m[1])
			}
			want := strings.ReplaceAll(pattern, "NAME", name) + " /var/lib/libvirt/iso/setup.iso$"
			if !regexp.MustCompile(want).MatchString(strings.Join(files, " ")) || !strings.Contains(text, "sesame") ||
				!regexp.MustCompile(`Autostart: +disable`).MatchString(f.lab.Virsh(host, "dominfo", name)) {
				t.Fatalf("want the password, no autostart and %s:\n%s", want, text)
			}
			for _, file := range files[:3] {
				f.lab.Exec(host, "qemu-img", "compare", "-U", file, "/srv/shared/"+name+".want")
			}
		}
	}
	f.drain("1")
	check("kvm2", `^/var/lib/libvirt/old/NAME.qcow2 /var/lib/libvirt/extra/NAME.img /srv/shared/NAME.img`)
	f.drain("2")
	check("kvm1", `^/var/lib/libvirt/old/np-\S+-NAME.qcow2 /var/lib/libvirt/extra/np-\S+-NAME.img /srv/shared/NAME.img`)
	for _, name := range names {
		f.edit("instances.np.hcl", "# pool of "+name, "pool = pool.local")
	}
	check("kvm1", `^(/var/lib/libvirt/images/np-\S+-NAME.\w+ ?){3}`)
	f.lab.Exec("kvm1", "sh", "-c", "cd /var/lib/libvirt; ls old/base.img old/busy.qcow2 extra/idle.img")
	f.settled()
}
