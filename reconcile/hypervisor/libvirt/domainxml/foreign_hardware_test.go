package domainxml_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func volumeOn(bus string, slot int) hypervisor.Disk {
	d := volumeIn(slot)
	d.Bus = bus
	return d
}

func TestVolumesKeepTheirPorts(t *testing.T) {
	cdrom := hypervisor.Disk{Path: "/config", Format: "raw", Role: hypervisor.DiskConfig, CDROM: true}
	volumes := []hypervisor.Disk{volumeOn("sata", 1), volumeOn("scsi", 2)}
	for want, own := range map[string][]hypervisor.Disk{
		"root sda, v1 sdb, v2 sdc":             ownDisks(hypervisor.DiskRoot),
		"rescue sda, root sdd, v1 sdb, v2 sdc": ownDisks(hypervisor.DiskRescue, hypervisor.DiskRoot),
		"root sda, config sdd, v1 sdb, v2 sdc": append(ownDisks(hypervisor.DiskRoot), cdrom),
	} {
		def := minimal()
		def.NewHardware, def.Properties = true, map[string]string{"hw_disk_bus": "sata"}
		def.Disks = slices.Concat(own, volumes)
		text := placed(t, def)
		if got := describeDisks(t, text); got != want || !strings.Contains(text, `model="virtio-scsi"`) {
			t.Errorf("the disks are %s, want %s and a SCSI controller", got, want)
		}
	}
}

func TestDisksOnLSISASHaveTargetsAndWWNs(t *testing.T) {
	def := minimal()
	def.SCSITargets, def.Properties = true, map[string]string{"hw_disk_bus": "scsi", "hw_scsi_model": "lsisas1068"}
	def.Disks = append(ownDisks(hypervisor.DiskRoot), volumeOn("scsi", 1), volumeOn("scsi", 8))
	def.Patch = []hypervisor.XMLEdit{{Add: "/domain/devices/disk[serial='root']", XML: "<wwn>5000000000000001</wwn>"}}
	text := placed(t, def)
	root, err := xmlpatch.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, d := range root.Child("devices").All("disk") {
		one := d.Child("address").Attr("controller") + ":" + d.Child("address").Attr("target")
		for _, wwn := range d.All("wwn") {
			one += " " + wwn.Text()
		}
		got = append(got, one)
	}
	// Guests know their disks by these names, so no release may change them.
	want := []string{"0:0 5000000000000001", "0:1 53bfc269594ef649", "1:1 5147e82faca64a02"}
	if !slices.Equal(got, want) || strings.Count(text, `model="lsisas1068"`) != 2 {
		t.Errorf("the disks are %q, want %q on two controllers", got, want)
	}
}

func TestOlderGuestsKeepTheirSCSIDisks(t *testing.T) {
	for _, model := range []string{"lsisas1068", "lsisas1078", "vmpvscsi"} {
		def := minimal()
		def.NewHardware, def.Properties = true, map[string]string{"hw_disk_bus": "scsi", "hw_scsi_model": model}
		def.Disks = ownDisks(hypervisor.DiskRoot, hypervisor.DiskSwap)
		if text := placed(t, def); strings.Contains(text, "<wwn>") || strings.Contains(text, `type="drive"`) {
			t.Errorf("its disks on %s have changed:\n%s", model, text)
		}
		def.Disks = append(def.Disks, volumeOn("scsi", 2))
		if text := placed(t, def); strings.Count(text, `type="drive"`) != 1 || !strings.Contains(text, `target="2"`) {
			t.Errorf("want a target on %s for the new volume alone:\n%s", model, text)
		}
	}
}

func TestRescuedRootDiskGetsAControllerOfItsModel(t *testing.T) {
	def := minimal()
	def.NewHardware, def.Properties = true, map[string]string{"hw_disk_bus": "scsi", "hw_scsi_model": "vmpvscsi"}
	def.Disks = ownDisks(hypervisor.DiskRescue, hypervisor.DiskRoot)
	for slot := 1; slot <= 6; slot++ {
		def.Disks = append(def.Disks, volumeOn("scsi", slot))
	}
	text := placed(t, def)
	if got := describeDisks(t, text); !strings.Contains(got, "root sdh") || strings.Count(text, `"vmpvscsi"`) != 2 {
		t.Errorf("the disks are %s, want the root disk on a second controller:\n%s", got, text)
	}
}

func withSlot() hypervisor.Definition {
	def := minimal()
	def.Machine, def.Disks = "pc-q35-7.2", ownDisks(hypervisor.DiskRoot)
	def.NICs = []hypervisor.NIC{
		{MAC: "00:50:56:00:00:01", Kind: hypervisor.NetworkBridge, Source: "br0", Model: "vmxnet3", Slot: 192},
	}
	return def
}

func TestSlotNumbersTheNICsPort(t *testing.T) {
	const nic = "nic/00:50:56:00:00:01"
	for name, c := range map[string]struct {
		isNew bool
		known hypervisor.PCIAddresses
		port  string
	}{
		"new":      {true, nil, "1"},
		"older":    {false, nil, "1"},
		"in place": {true, hypervisor.PCIAddresses{"board": "pcie", nic: "03:00.0"}, "3"},
		"behind a bridge": {true,
			hypervisor.PCIAddresses{"board": "pcie", nic: "26:01.0", "bus/pcie-to-pci-bridge": "01:00.0 38"}, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			def := withSlot()
			def.NewHardware, def.PCI = c.isNew, c.known
			text := placed(t, def)
			if at, _ := domainxml.ParseDump(text).PCI(); at[nic] != "0"+c.port+":00.0" ||
				!strings.Contains(text, `alias="pci.`+c.port+`"><qemu:frontend><qemu:property name="slot"`) {
				t.Errorf("the NIC is at %s, want the numbered port %s in\n%s", at[nic], c.port, text)
			}
			if again, err := domainxml.Place(text, def); err != nil || strings.Count(again, "<qemu:device") != 1 {
				t.Errorf("placed again: %v\n%s", err, again)
			}
		})
	}
}

func TestNICIsHotPluggedOnlyIntoItsSlot(t *testing.T) {
	def := withSlot()
	def.NewHardware, def.PCI = true, hypervisor.PCIAddresses{"board": "pcie", "nic/00:50:56:00:00:01": "03:00.0"}
	live, err := xmlpatch.Apply(placed(t, def), xmlpatch.Edit{Remove: "/domain/devices/interface"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := domainxml.PlaceNIC(live, "<interface/>", 192, nil); err != nil || !strings.Contains(got, `bus="0x03"`) {
		t.Errorf("slot 192: %s, %v", got, err)
	}
	if _, err := domainxml.PlaceNIC(live, "<interface/>", 224, nil); !errors.Is(err, hypervisor.ErrNoSlot) {
		t.Errorf("slot 224: %v", err)
	}
}

func TestSlotsAreRefusedWhereNoGuestSeesThem(t *testing.T) {
	def := withSlot()
	if _, err := domainxml.Encode(def, capsxml.Platform{Libvirt: 8_000_000}); err == nil ||
		!strings.Contains(err.Error(), "libvirt 8.2") {
		t.Errorf("on libvirt 8.0: %v", err)
	}
	def.Machine = "pc-i440fx-7.2"
	if _, err := domainxml.Encode(def, capsxml.Platform{}); err == nil || !strings.Contains(err.Error(), "only q35") {
		t.Errorf("on the older PC: %v", err)
	}
}

// A definition has no baseline if its controller has ended between the two calls that make it.
func TestOwnArgumentsAreNoHandEdit(t *testing.T) {
	const (
		id   = "564d1a2b-0102-0304-0506-0708090a0b0c"
		asks = `{"nics":[{"mac":"m","slot":192}],"setup":{"smbios_uuid":"` + id + `"}}`
		args = `<qemu:commandline><qemu:arg value="-smbios"/><qemu:arg value="type=1,uuid=` + id + `"/>` +
			`<qemu:arg value="-global"/><qemu:arg value="ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"/>` +
			`</qemu:commandline><os `
	)
	for record, want := range map[string]string{
		asks: "", changed(t, asks, "564d", "0000"): "qemu:commandline",
		changed(t, asks, `"m",`, `"m"},{`): "qemu:commandline",
	} {
		text := changed(t, printed, "<domain ", "<domain xmlns:qemu='urn:q' ", "<os ", args, `"{}"`, "'"+record+"'")
		if got := editedPaths(domainxml.ParseDump(text).Edits(libvirt9)); got != want {
			t.Errorf("with the record %s, the edits are %q, want %q", record, got, want)
		}
	}
}
