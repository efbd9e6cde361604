package compat

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// CapabilityUnsupported names the capability that lists the image properties whose hardware a host lacks:
// "hw_firmware_type=uefi,hw_video_model=qxl".
const CapabilityUnsupported = "unsupported_properties"

// UEFI is the entry of Hardware for a guest that boots by UEFI.
const UEFI = "hw_firmware_type=uefi"

// NICSlot is the entry of Hardware for a guest that has a NIC with a slot.
const NICSlot = "nic.slot"

// Hardware lists the devices and firmware that a guest asks for, in the form of CapabilityUnsupported. It is empty for
// a guest that takes the defaults.
type Hardware string

// HardwareOf returns the virtual hardware that these image properties and NICs require.
func HardwareOf(properties map[string]string, nics []spec.NIC) Hardware {
	var entries []string
	add := func(name, value string) {
		if value != "" {
			entries = append(entries, name+"="+strings.ToLower(value))
		}
	}
	for _, name := range []string{"hw_firmware_type", "os_secure_boot", "hw_video_model", "hw_disk_bus"} {
		add(name, properties[name])
	}
	if version := properties[spec.PropertyTPMVersion]; version != "" {
		add(spec.PropertyTPMVersion, version)
		add(spec.PropertyTPMModel, properties[spec.PropertyTPMModel])
	}
	if strings.EqualFold(properties["hw_disk_bus"], "scsi") {
		add("hw_scsi_model", properties["hw_scsi_model"])
	}
	for i := range nics {
		if model := cmp.Or(nics[i].Model, properties["hw_vif_model"]); model != "virtio" {
			add("hw_vif_model", model)
		}
		if nics[i].Slot != 0 {
			entries = append(entries, NICSlot)
		}
	}
	return Hardware(strings.Join(entries, ",")).WithTraits(properties)
}

// WantedHardware returns the hardware and traits that a block asks for, with its flavor and its image's properties.
func WantedHardware(in *spec.Instance, f *spec.Flavor, inherited map[string]string, nics []spec.NIC) Hardware {
	security, _ := in.BootSecurity(f, inherited) // A plan reports the error.
	properties := security.Over(spec.MergeProperties(inherited, in.Properties))
	wanted := HardwareOf(properties, nics).WithTraits(f.Extras())
	for _, at := range in.Attach {
		if at.DiskBus != "" {
			wanted += "," + HardwareOf(
				map[string]string{"hw_disk_bus": at.DiskBus, "hw_scsi_model": properties["hw_scsi_model"]}, nil)
		}
	}
	return wanted
}

// WithSecurity returns the hardware with a TPM and Secure Boot, as far as they are set.
func (h Hardware) WithSecurity(b spec.BootSecurity) Hardware {
	if b == (spec.BootSecurity{}) {
		return h
	}
	return h + "," + HardwareOf(b.Over(nil), nil)
}

// Missing returns the first entry that a host with this architecture and CapabilityUnsupported lacks, or "".
func (h Hardware) Missing(arch, unsupported string) string {
	if arch == "aarch64" { // It has no other firmware.
		h += "," + UEFI
	}
	if h == "" || unsupported == "" {
		return ""
	}
	wanted := strings.Split(string(h), ",")
	for entry := range strings.SplitSeq(unsupported, ",") {
		if entry = strings.TrimSpace(entry); entry != "" && slices.Contains(wanted, entry) {
			return entry
		}
	}
	return ""
}
