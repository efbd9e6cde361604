package spec

import (
	"maps"
	"slices"
)

// FormatISO is the format of an image that goes into a CD-ROM drive. Hosts keep it as a raw file.
const FormatISO = "iso"

// MaxCDROMs is the number of CD-ROM drives that an instance may have.
const MaxCDROMs = 4

// CDROM is a CD-ROM drive of an instance.
type CDROM struct {
	Image Address `json:"image,omitempty"` // of FormatISO; "" leaves the drive empty
}

// BootDevice is a kind of device that a guest's firmware boots from.
type BootDevice string

// BootDisk is the root disk. BootCDROM and BootNetwork are all drives and all NICs, in the order of their blocks.
const (
	BootDisk    BootDevice = "disk"
	BootCDROM   BootDevice = "cdrom"
	BootNetwork BootDevice = "network"
)

// XMLEdit is one edit of a domain's XML. Exactly one of Add, Replace, Remove and Set is set, and holds a path.
type XMLEdit struct {
	Add     string `json:"add,omitempty"`
	Replace string `json:"replace,omitempty"`
	Remove  string `json:"remove,omitempty"`
	Set     string `json:"set,omitempty"`
	XML     string `json:"xml,omitempty"`   // for Add and Replace
	Value   string `json:"value,omitempty"` // for Set
}

// IsBlank reports whether the instance begins with an empty root disk, on which a system has to be installed.
func (in *Instance) IsBlank() bool { return in.Image == "" && in.Adopt == nil && in.BootVolume() == "" }

// Boots returns the devices that the guest tries, in order, or nil for its root disk alone. Firmware skips an empty
// disk, so by default a blank instance runs its installer until there is a system, and that system from then on.
func (in *Instance) Boots() []BootDevice {
	if len(in.BootOrder) == 0 && in.Image == "" && in.Adopt == nil && len(in.CDROMs) > 0 {
		return []BootDevice{BootDisk, BootCDROM}
	}
	return in.BootOrder
}

// HasInstaller reports whether the guest boots from something other than its root disk when that is empty.
func (in *Instance) HasInstaller() bool {
	return slices.Contains(in.Boots(), BootNetwork) || slices.Contains(in.Boots(), BootCDROM) &&
		slices.ContainsFunc(in.CDROMs, func(c CDROM) bool { return c.Image != "" })
}

// HasSetup reports whether the block asks for virtual hardware beyond what its flavor, image and NICs decide.
func (in *Instance) HasSetup() bool {
	return len(in.CDROMs)+len(in.BootOrder)+len(in.Properties)+len(in.XMLPatch)+len(in.Devices) > 0 ||
		in.SMBIOSUUID != ""
}

// MergeProperties returns an image's properties, overridden by those of an instance. It modifies neither.
func MergeProperties(image, instance map[string]string) map[string]string {
	if len(instance) == 0 {
		return image
	}
	all := make(map[string]string, len(image)+len(instance))
	maps.Copy(all, image)
	maps.Copy(all, instance)
	return all
}
