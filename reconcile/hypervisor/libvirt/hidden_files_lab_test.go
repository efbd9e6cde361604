//go:build lab

package libvirt_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestHiddenFilesAndNeeds inspects a domain whose disks are more than they seem, and offers it to a second host.
func TestHiddenFilesAndNeeds(t *testing.T) {
	tier.Of(t, tier.All)
	lab := shared.Get(t)
	kvm, ctx, id := lab.Hosts[0], t.Context(), uuid.NewString()
	host, other := openHost(t, kvm.Name, kvm.URI), openHost(t, lab.Hosts[1].Name, lab.Hosts[1].URI)
	dir, outside := kvm.Local.Inside+"/hidden", kvm.Local.Outside+"/hidden"
	lab.Exec(kvm.Name, "sh", "-ec", "mkdir -p "+dir+"; cd "+dir+`
		for f in base top snap; do qemu-img create -f qcow2 $f 8M; done; qemu-img snapshot -c one snap
		ln -s base link; qemu-img create -f qcow2 -b link -F qcow2 plain; ln -s /usr/bin/qemu-system-x86_64 qemu
		qemu-img create -f qcow2 -o data_file=$PWD/data meta 8M; truncate -s 1M nvme iso ign`)
	disk := func(dev, file, below string) string {
		if below != "" {
			below = "<backingStore type='file'><format type='qcow2'/><source file='@/" + below + "'/></backingStore>"
		}
		return "<disk type='file'><driver type='qcow2'/><source file='@/" + file + "'/>" + below +
			"<target dev='" + dev + "'/></disk>"
	}
	text := `<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'><name>hidden</name>
		<uuid>` + id + `</uuid><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os>
		<devices><emulator>@/qemu</emulator>` +
		disk("vda", "top", "base") + disk("vdb", "snap", "") + disk("vdc", "meta", "") + disk("vdd", "plain", "base") +
		`<disk type='file' device='cdrom'><source file='@/iso'/><target dev='hda'/></disk>
		<serial type='file'><source path='@/log'/></serial></devices><qemu:commandline>
		<qemu:arg value='-drive'/><qemu:arg value='file=@/nvme,format=raw,if=none'/>
		<qemu:arg value='-fw_cfg'/><qemu:arg value='name=opt/a,file=@/ign'/></qemu:commandline></domain>`
	must(t, os.WriteFile(outside+"/hidden.xml", []byte(strings.ReplaceAll(text, "@", dir)), 0o644))
	lab.Virsh(kvm.Name, "define", outside+"/hidden.xml")
	t.Cleanup(func() { _, _ = lab.TryVirsh(kvm.Name, "destroy hidden; undefine hidden") })
	want := func(what string, got any, want string) {
		t.Helper()
		if text := strings.ReplaceAll(fmt.Sprint(got), dir, "@"); text != want {
			t.Errorf("%s:\n got %s\nwant %s", what, text, want)
		}
	}
	whys := func(obstacles []hypervisor.Obstacle, err error) (whys []string) {
		t.Helper()
		must(t, err)
		for _, o := range obstacles {
			whys = append(whys, o.Why+";")
		}
		return whys
	}
	must(t, host.TryStart(ctx, id))
	var found hypervisor.Found
	for _, command := range []string{"domstate", "start"} {
		lab.Virsh(kvm.Name, command, "hidden")
		files, err := host.BackingFiles(ctx, id)
		must(t, err)
		want("files", files, "[@/base @/data @/ign @/iso @/link @/nvme]")
		found, err = host.InspectDomain(ctx, id)
		must(t, err)
		var facts []any
		for _, d := range found.Disks[:4] {
			facts = append(facts, d.ChainDiffers, d.Snapshots, d.DataFile+";")
		}
		want("disks", facts, "[true 0 ; false 1 ; false 0 @/data; false 0 ;]")
	}
	arrival := hypervisor.Arrival{UUID: id, Document: found.Running, Brought: []string{"vdb", "vdc", "vdd", "hda"}}
	want("at home", whys(host.CheckArrival(ctx, arrival)), "[]")
	want("elsewhere", whys(other.CheckArrival(ctx, arrival)),
		"[lacks @/top, which is vda; lacks the emulator @/qemu; lacks the folder @; lacks the file @/ign;]")
	must(t, os.Remove(outside+"/iso"))
	found, err := host.InspectDomain(ctx, id)
	if got := fmt.Sprint(whys(found.Obstacles, err)); !strings.Contains(got, "iso, which doesn't exist") {
		t.Errorf("the deleted ISO file isn't named: %s", got)
	}
	lab.Virsh(kvm.Name, "destroy", "hidden")
	wantError(t, "trial without the ISO file", host.TryStart(ctx, id), hypervisor.ErrRefused)

	lab.Virsh(kvm.Name, "undefine", "hidden")
	must(t, os.WriteFile(outside+"/hidden.xml", []byte(`<domain type='qemu'><name>hidden</name><uuid>`+id+`</uuid>
		<memory unit='TiB'>1</memory><memoryBacking><hugepages/></memoryBacking><vcpu cpuset='4000'>1</vcpu>
		<numatune><memory nodeset='60'/></numatune><os><type arch='x86_64'>hvm</type></os><devices>
		<disk type='network'><source protocol='rbd' name='p/v'>
		<auth username='u'><secret type='ceph' usage='key'/></auth>
		</source><target dev='vda'/></disk><graphics type='vnc' port='5977'/>
		<interface type='bridge'><source bridge='br0'/><filterref filter='mine'/></interface>
		</devices></domain>`), 0o644))
	lab.Virsh(kvm.Name, "define", outside+"/hidden.xml")
	found, err = host.InspectDomain(ctx, id)
	must(t, err)
	want("tuned", whys(host.CheckArrival(ctx, hypervisor.Arrival{UUID: uuid.NewString(), Document: found.Document})),
		"[lacks 1048576 MiB of free huge pages; lacks the CPU 4000, to which the guest is pinned; "+
			"lacks the NUMA node 60, to which the guest is pinned; lacks the secret ceph key; "+
			"lacks the nwfilter mine; has given port 5977 to domain hidden;]")
}
