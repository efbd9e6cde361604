package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// This file holds the attributes and checks with which a guest from another hypervisor finds the hardware that it had.

var smbiosUUIDField = textField("smbios_uuid", func(i *spec.Instance) *string { return &i.SMBIOSUUID }).
	withDefaultDoc("the instance's own UUID").
	withDoc("what the guest reads as its machine's UUID; applies from the next start").
	withCheck(func(a *arg, i *spec.Instance) {
		switch id, ok := parseUUID(i.SMBIOSUUID); {
		case !ok:
			a.invalid("%q isn't a UUID. Write what /sys/class/dmi/id/product_uuid shows in the guest.", i.SMBIOSUUID)
		case strings.Trim(id, "0-") == "" || strings.Trim(id, "f-") == "":
			a.invalid("In SMBIOS, %q means that a machine has no UUID. Remove smbios_uuid.", i.SMBIOSUUID)
		default:
			i.SMBIOSUUID = id
		}
	})

var nicSlotField = intField("slot", 1, spec.MaxNICSlot, func(n *spec.NIC) *int { return &n.Slot }).
	withDefaultDoc("none").
	withDoc("the number of its PCI Express slot, after which Linux names it: 192 gives `ens192`; applies from the " +
		"next start")

var diskBusField = enumField("disk_bus", []string{"virtio", "scsi", "sata", "ide"}, nil,
	func(a *spec.Attach) *string { return &a.DiskBus }).
	withDefaultDoc(`"virtio"`).
	withDoc("its [bus](../guests/volumes.md#choose-a-volumes-bus); only virtio volumes come and go while the guest runs")

// controllerValues returns the values that a part of spec.Controllers has, each once.
func controllerValues(part func(spec.Controller) string) (values []string) {
	for _, c := range spec.Controllers() {
		if value := part(c); value != "" && !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values
}

// IsOlderPC reports whether a value of hw_machine_type selects the PC from before q35.
func IsOlderPC(machine string) bool {
	return machine == "pc" || machine == "ubuntu" ||
		strings.HasPrefix(machine, "pc-") && !strings.HasPrefix(machine, "pc-q35-")
}

// checkDevices checks the slots and buses of an instance against its machine. image is the one that it boots, or nil.
func (c *checker) checkDevices(i *spec.Instance, image *spec.Image) {
	properties := i.Properties
	if image != nil {
		properties = spec.MergeProperties(image.Properties, properties)
	}
	// Some hosts have firmware with more drivers, and earlier releases accepted these pairs, so this is no error.
	if !spec.FirmwareBoots(properties) && len(ImagePropertyProblems(properties)) == 0 {
		c.warn("properties", "The firmware can't boot from this controller", "%s has UEFI and hw_scsi_model = %q, for "+
			`which the usual OVMF has no driver. Write hw_disk_bus = "sata", or hw_scsi_model = "virtio-scsi" if its `+
			"system has the driver for that.", i.Address, spec.ControllerOf(properties).Model)
	}
	c.checkSlots(i, properties)
	// Only the planner knows the properties of a snapshot, and of a volume that is filled from something else.
	isKnown := i.Properties["hw_machine_type"] != "" || image != nil && i.Image.Kind() != "snapshot" || i.IsBlank()
	c.checkIDE(i, isKnown && !IsOlderPC(properties["hw_machine_type"]))
}

func (c *checker) checkSlots(i *spec.Instance, properties map[string]string) {
	machine := properties["hw_machine_type"]
	for n := range i.NICs {
		nic := &i.NICs[n]
		if nic.Slot == 0 {
			continue
		}
		problem := ""
		switch model := strings.ToLower(orDefault(nic.Model, properties["hw_vif_model"])); {
		case slices.ContainsFunc(i.NICs[:n], func(other spec.NIC) bool { return other.Slot == nic.Slot }):
			problem = fmt.Sprintf("Two nic blocks have slot %d. Give each its own.", nic.Slot)
		case machine != "" && !strings.Contains(machine, "q35"):
			problem = fmt.Sprintf("Only q35 has numbered slots, and hw_machine_type is %q. Remove that, or slot.", machine)
		case slices.Contains([]string{"usb-net", "spapr-vlan", "lan9118"}, model):
			problem = fmt.Sprintf("A card of model %q is in no PCI slot. Choose another model, or remove slot.", model)
		default:
			continue
		}
		c.ev.errorOnce(c.nicRange(i, nic, "slot"), "Invalid value for slot", problem)
	}
}

// checkIDE refuses volumes for which the IDE controller has no place.
func (c *checker) checkIDE(i *spec.Instance, hasNone bool) {
	position := 0
	for n, at := range i.Attach {
		if !at.Boot {
			position++
		}
		switch {
		case at.DiskBus != "ide":
		case hasNone:
			c.ev.errorOnce(c.blockRange("attach", n), "Invalid value for disk_bus", "Machines have had SATA instead of "+
				`IDE since q35, the default. Write "sata", or add hw_machine_type = "pc" to the properties.`)
		case position > spec.IDEVolumes:
			c.ev.errorOnce(c.blockRange("attach", n), "Invalid value for disk_bus", fmt.Sprintf("IDE has places for "+
				`the first %d volumes, apart from the one that boots. Move this block up, or write "sata".`, spec.IDEVolumes))
		}
	}
}

// warnSharedSMBIOSUUIDs warns of guests that read the same UUID. It is no error, because a copy that is meant to run
// with the original's licence needs that.
func (ev *evaluator) warnSharedSMBIOSUUIDs(s *spec.Spec) {
	seen := map[string]spec.Address{}
	for n := range s.Instances {
		if i := &s.Instances[n]; i.Adopt != nil {
			seen[i.Adopt.UUID] = i.Address
		}
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.SMBIOSUUID == "" {
			continue
		}
		if first, twice := seen[i.SMBIOSUUID]; twice {
			ev.warnOnce(ev.attrRange(i.Address, "smbios_uuid"), "Two guests have one SMBIOS UUID", fmt.Sprintf(
				"%s and %s both read %s, so licences, inventories and Kubernetes take them for one machine. Remove "+
					"smbios_uuid from the one that is a copy.", first, i.Address, i.SMBIOSUUID))
		} else {
			seen[i.SMBIOSUUID] = i.Address
		}
	}
}
