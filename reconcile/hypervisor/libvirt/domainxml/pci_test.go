package domainxml_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/spec"
)

func ownDisks(roles ...hypervisor.DiskRole) (disks []hypervisor.Disk) {
	for _, role := range roles {
		disks = append(disks, hypervisor.Disk{Path: "/" + string(role), Format: "raw", Role: role})
	}
	return disks
}

func volumeIn(slot int) hypervisor.Disk {
	serial := fmt.Sprint("v", slot)
	return hypervisor.Disk{
		Path: "/np-" + serial + "-volume.raw", Format: "raw", Role: hypervisor.DiskVolume, Slot: slot, Serial: serial,
	}
}

func placed(t *testing.T, def hypervisor.Definition) string {
	t.Helper()
	text, err := domainxml.Place(encodePatched(t, def), def)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// describeDisks returns the serial number, name, bus and slot of each disk.
func describeDisks(t *testing.T, text string) string {
	t.Helper()
	root, err := xmlpatch.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, d := range root.Child("devices").All("disk") {
		all = append(all, strings.Join(strings.Fields(d.Child("serial").Text()+" "+d.Child("target").Attr("dev")+" "+
			d.Child("address").Attr("bus")+" "+d.Child("address").Attr("slot")), " "))
	}
	return strings.ReplaceAll(strings.Join(all, ", "), "0x", "")
}

func TestPlaceDisks(t *testing.T) {
	older := hypervisor.PCIAddresses{"board": "pcie", "disk/root": "05:00.0", "disk/config": "06:00.0", "disk/v5": "09:00.0"}
	for _, c := range []struct {
		name, machine, want string
		isOlder             bool
		known               hypervisor.PCIAddresses
		disks               []hypervisor.Disk
		properties          map[string]string
		patch               string
	}{
		{name: "the first volume is vdb", machine: "q35", disks: append(ownDisks("root", "config"), volumeIn(1)),
			want: "root vda 0a 00, config sda, v1 vdb 0b 00"},
		{name: "the older PC goes on behind a bridge", machine: "pc",
			disks: append(ownDisks("root", "ephemeral", "swap"), volumeIn(26)),
			want:  "root vda 00 18, ephemeral0 vdb 00 19, swap vdc 00 1a, v26 vdaa 01 13"},
		{name: "a drive on virtio is last", machine: "q35", properties: map[string]string{"os_type": "windows"},
			disks: append(ownDisks("root", "config"), volumeIn(1)), want: "root vda 0a 00, config vdab 25 00, v1 vdb 0b 00"},
		{name: "a later ephemeral disk renames no volume", machine: "q35",
			disks: append(ownDisks("root", "ephemeral"), volumeIn(1)),
			want:  "root vda 0a 00, ephemeral0 vdc 0c 00, v1 vdb 0b 00"},
		{name: "a rescue disk moves nothing", machine: "q35", disks: append(ownDisks("rescue", "root"), volumeIn(1)),
			known: hypervisor.PCIAddresses{"board": "pcie", "disk/root": "0a:00.0", "disk/v1": "0b:00.0"},
			want:  "rescue vda 09 00, root vdc 0a 00, v1 vdb 0b 00"},
		{name: "a patch gives way", machine: "q35", disks: append(ownDisks("root"), volumeIn(1)),
			patch: `<disk type="file"><source file="/x"/><target dev="vdb" bus="virtio"/></disk>`,
			want:  "root vda 0a 00, v1 vdb 0b 00, vdc 0c 00"},
		{name: "an unknown older guest is left to libvirt", machine: "q35", isOlder: true,
			disks: append(ownDisks("root", "config"), volumeIn(4)), want: "root vda, config vdb, v4 vde"},
		{name: "an older guest's new disk is behind its first", machine: "q35", isOlder: true, known: older,
			disks: append(ownDisks("root", "config"), volumeIn(4), volumeIn(5)),
			want:  "root vda 05 00, config vdb 06 00, v4 vde 07 00, v5 vdf 09 00"},
		{name: "an older guest's volume doesn't become vda", machine: "q35", isOlder: true,
			known: hypervisor.PCIAddresses{"board": "pcie", "disk/root": "05:00.0", "disk/v4": "01:00.0"},
			disks: append(ownDisks("root"), volumeIn(4)), want: "root vda 05 00, v4 vde 06 00"},
		{name: "an older guest's root comes first after a change of its bus", machine: "q35", isOlder: true,
			known: hypervisor.PCIAddresses{"board": "pcie", "disk/config": "04:00.0"},
			disks: ownDisks("root", "config"), want: "root vda, config vdb"},
		{name: "a rescued root on SCSI leaves the CD-ROM its name", machine: "q35",
			properties: map[string]string{"hw_disk_bus": "scsi"},
			disks: append(ownDisks("rescue", "root"),
				hypervisor.Disk{Path: "/c", Format: "raw", Role: "config", CDROM: true}, volumeIn(1)),
			want: "rescue sda, root sdb, config sdc, v1 vdb 0b 00"},
		{name: "an older guest's rescue disk is first", machine: "q35", isOlder: true, known: older,
			disks: ownDisks("rescue", "root"), want: "rescue vda, root vdb"},
		{name: "another board's addresses don't count", machine: "pc", isOlder: true, known: older,
			disks: ownDisks("root"), want: "root vda"},
	} {
		t.Run(c.name, func(t *testing.T) {
			def := minimal()
			def.Machine, def.NewHardware, def.PCI, def.Disks, def.Properties = c.machine, !c.isOlder, c.known, c.disks, c.properties
			if c.patch != "" {
				def.Patch = []hypervisor.XMLEdit{{Add: "/domain/devices", XML: c.patch}}
			}
			if got := describeDisks(t, placed(t, def)); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestPatchMayAddTheConfigDrivesController(t *testing.T) {
	def := minimal()
	def.Machine, def.NewHardware, def.Disks = "q35", true, ownDisks("root", "config")
	def.Patch = []hypervisor.XMLEdit{{Add: "/domain/devices",
		XML: `<controller type="scsi" index="0" model="virtio-scsi"><driver queues="4"/></controller>`}}
	if text := placed(t, def); strings.Count(text, "virtio-scsi") != 1 || !strings.Contains(text, `queues="4"`) {
		t.Errorf("want only the patch's controller in %s", text)
	}
}

// libvirt adds a bridge for a plain PCI device behind the last port, so its index depends on the number of devices.
func TestPlaceKeepsWhatLibvirtChose(t *testing.T) {
	def := minimal()
	def.Machine, def.Disks = "q35", append(ownDisks("root", "config"), volumeIn(4))
	def.Properties = map[string]string{"hw_watchdog_action": "reset"}
	def.NICs = []hypervisor.NIC{{MAC: "52:54:00:00:00:0A", Kind: hypervisor.NetworkBridge, Source: "br0"}}
	def.PCI = hypervisor.PCIAddresses{
		"board": "pcie", "bus/pcie-to-pci-bridge": "01:00.0 13", "watchdog/i6300esb": "0d:01.0", "disk/root": "05:00.0",
		"nic/52:54:00:00:00:0a": "1c:00.0", "virtio-serial": "04:00.0", "disk/config": "06:00.0", "disk/v4": "0a:00.0",
	}
	if got, _ := domainxml.ParseDump(placed(t, def)).PCI(); fmt.Sprint(got) != fmt.Sprint(def.PCI) {
		t.Errorf("got  %v\nwant %v", got, def.PCI)
	}
}

func TestNewGuestTakesAllItsVolumes(t *testing.T) {
	for _, machine := range []string{"q35", "pc", "virt"} {
		def := minimal()
		def.Machine, def.NewHardware, def.Properties = machine, true, map[string]string{"os_type": "windows"}
		def.Disks = ownDisks("root", "ephemeral", "swap", "config")
		live := placed(t, def)
		_, most := domainxml.ParseDump(live).PCI()
		if *most < spec.MaxVolumes {
			t.Errorf("%s has room for %d volumes", machine, *most)
		}
		for n := 0; n <= *most; n++ {
			d := volumeIn(3 + n)
			d.LaidOut = true
			element, _ := domainxml.DiskXML(d)
			element, err := domainxml.PlaceDisk(live, element, d)
			if errors.Is(err, hypervisor.ErrNoSlot) != (n == *most) {
				t.Fatalf("%s, volume %d of %d: %v", machine, n+1, *most, err)
			}
			live = strings.Replace(live, "</devices>", element+"</devices>", 1)
			def.Disks = append(def.Disks, d)
			if n == spec.MaxVolumes-1 {
				if hot, cold := describeDisks(t, live), describeDisks(t, placed(t, def)); hot != cold {
					t.Errorf("%s runs with\n%s\nand starts with\n%s", machine, hot, cold)
				}
			}
		}
	}
}

func FuzzPlace(f *testing.F) {
	f.Add(`<domain><os><type machine="q35"/></os><devices><disk><target dev="vda" bus="virtio"/></disk></devices></domain>`,
		"disk/vda", "05:00.0", false)
	f.Add(`<domain><devices/></domain>`, "bus/pci-bridge", "00:05.0 2", true)
	f.Add(`<domain/>`, "disk/vda", "00:05.0", true)
	f.Fuzz(func(t *testing.T, text, key, address string, isNew bool) {
		known, _ := domainxml.ParseDump(text).PCI()
		def := hypervisor.Definition{NewHardware: isNew, PCI: known.Plus(hypervisor.PCIAddresses{key: address})}
		if got, err := domainxml.Place(text, def); err == nil {
			if _, err := xmlpatch.Parse(got); err != nil {
				t.Errorf("%v in %s", err, got)
			}
		}
	})
}
