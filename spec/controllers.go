package spec

import (
	"cmp"
	"slices"
	"strings"
)

// Controller is what a disk is plugged into: a value of hw_disk_bus and, if that is "scsi", one of hw_scsi_model.
type Controller struct{ Bus, Model string }

// String returns the model of a SCSI controller, and the bus of any other.
func (c Controller) String() string { return cmp.Or(c.Model, c.Bus) }

// controllers lists every controller with the firmware that boots from it. Distributions build OVMF without the
// drivers for LSI's and VMware's controllers. The lab test TestFirmwareBootsFromControllers boots each pair.
var controllers = []struct {
	Controller
	firmware []string
}{
	{Controller{Bus: "virtio"}, []string{"bios", "uefi"}},
	{Controller{"scsi", "virtio-scsi"}, []string{"bios", "uefi"}},
	{Controller{"scsi", "lsilogic"}, []string{"bios"}},
	{Controller{"scsi", "lsisas1068"}, []string{"bios"}},
	{Controller{"scsi", "lsisas1078"}, []string{"bios"}},
	{Controller{"scsi", "vmpvscsi"}, []string{"bios"}},
	{Controller{Bus: "sata"}, []string{"bios", "uefi"}},
	{Controller{Bus: "ide"}, []string{"bios", "uefi"}},
	{Controller{Bus: "usb"}, []string{"bios", "uefi"}},
}

// Controllers returns all that the language accepts.
func Controllers() (all []Controller) {
	for _, row := range controllers {
		all = append(all, row.Controller)
	}
	return all
}

// ControllerOf returns the controller of the root disk or boot volume of a guest with these image properties.
func ControllerOf(properties map[string]string) Controller {
	c := Controller{Bus: cmp.Or(strings.ToLower(properties["hw_disk_bus"]), "virtio")}
	if c.Bus == "scsi" {
		c.Model = cmp.Or(strings.ToLower(properties["hw_scsi_model"]), "virtio-scsi")
	}
	return c
}

// FirmwareBoots reports whether the firmware that image properties select can boot from the controller that they
// select. It says nothing about the drivers of the guest's system.
func FirmwareBoots(properties map[string]string) bool {
	firmware, wanted := cmp.Or(strings.ToLower(properties["hw_firmware_type"]), "bios"), ControllerOf(properties)
	for _, row := range controllers {
		if row.Controller == wanted {
			return slices.Contains(row.firmware, firmware)
		}
	}
	return false
}

// MaxNICSlot is the highest NIC.Slot. PCI Express has 13 bits for the number.
const MaxNICSlot = 1<<13 - 1

// KeepsForeignHardware reports whether the instance uses one of the settings that let a guest from another hypervisor
// find what it had there: an SMBIOS UUID, no config drive, the slot of a NIC or the bus of a volume.
func (in *Instance) KeepsForeignHardware() bool {
	return in.SMBIOSUUID != "" || in.ConfigDrive.Type == NoConfigDrive ||
		slices.ContainsFunc(in.NICs, func(n NIC) bool { return n.Slot != 0 }) ||
		slices.ContainsFunc(in.Attach, func(a Attach) bool { return a.DiskBus != "" })
}
