package spec

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
)

// MaxDevices is the number of device blocks that an instance may have.
const MaxDevices = 16

// Device is something of its host that a guest gets. Exactly one of USB, Disk and Folder is set.
type Device struct {
	Name   string `json:"name"`             // the serial number of a disk, or the tag by which a folder is mounted
	USB    string `json:"usb,omitempty"`    // vendor:product, in lower case
	Disk   string `json:"disk,omitempty"`   // a clean path below /dev
	Folder string `json:"folder,omitempty"` // a clean, absolute path
	// AllowSetuid accepts a folder in which the guest can make programs and device files that work on the host.
	AllowSetuid bool `json:"allow_setuid,omitempty"`
	// Port tells USB devices with equal IDs apart. It is the name in /sys/bus/usb/devices, such as "1-2.3".
	Port string `json:"port,omitempty"`
	// SectorSize is what the guest is told of a disk, in bytes. With 0, the host's driver finds it out.
	SectorSize int `json:"sector_size,omitempty"`
	// ReadOnly keeps the guest from writing to a folder.
	ReadOnly bool `json:"read_only,omitempty"`
}

// The usual sizes of a disk's sectors. QEMU tells a guest the small one by default.
const (
	SmallSectors = 512
	LargeSectors = 4096
)

// HasDeviceOptions reports whether an instance has a device with a port, a size of sectors or ReadOnly.
func (in *Instance) HasDeviceOptions() bool {
	return slices.ContainsFunc(in.Devices, func(d Device) bool { return d.Port != "" || d.SectorSize != 0 || d.ReadOnly })
}

// IsGivenBy reports whether the device of a domain is what the block asks for.
func (d Device) IsGivenBy(has Device) bool {
	return d.Source() == has.Source() && d.ReadOnly == has.ReadOnly &&
		(d.SectorSize == 0 || d.SectorSize == cmp.Or(has.SectorSize, SmallSectors))
}

// Source returns what the device is called on its host.
func (d Device) Source() string {
	if d.Port != "" {
		return d.USB + " in port " + d.Port
	}
	return cmp.Or(d.USB, d.Disk, d.Folder)
}

// String returns a noun phrase, such as "the folder /srv/media".
func (d Device) String() string {
	switch {
	case d.USB != "":
		return "the USB device " + d.Source()
	case d.SectorSize != 0:
		return fmt.Sprintf("the disk %s with sectors of %d bytes", d.Disk, d.SectorSize)
	case d.Disk != "":
		return "the disk " + d.Disk
	case d.ReadOnly:
		return "the read-only folder " + d.Folder
	}
	return "the folder " + d.Folder
}

// Overlaps reports whether the names of two devices of one host show that they are the same, or that one is a part of
// the other.
func (d Device) Overlaps(other Device) bool {
	d.Disk, d.Folder, other.Disk, other.Folder = clean(d.Disk), clean(d.Folder), clean(other.Disk), clean(other.Folder)
	holds := func(whole, part Device) bool {
		return whole.Disk != "" && strings.HasPrefix(part.Disk, whole.Disk+"-part") ||
			whole.Folder != "" && strings.HasPrefix(part.Folder, whole.Folder+"/")
	}
	if d.Port != "" && other.Port != "" {
		return d.Port == other.Port
	}
	return d.USB+d.Disk+d.Folder == other.USB+other.Disk+other.Folder || holds(d, other) || holds(other, d)
}

// Excludes reports whether two guests of one host can't have the two devices. They can share a folder. But one that
// writes to a folder could replace a folder within it by a link, and so give the other guest any files of the host.
func (d Device) Excludes(other Device) bool {
	if d.Folder == "" || !d.Overlaps(other) {
		return d.Overlaps(other)
	}
	outer, inner := d, other
	if len(clean(other.Folder)) < len(clean(d.Folder)) {
		outer, inner = other, d
	}
	return !outer.ReadOnly && clean(outer.Folder) != clean(inner.Folder)
}

func clean(name string) string {
	if name == "" {
		return ""
	}
	return path.Clean(name)
}

// IsSameEverywhere reports whether the name stands for one device on whichever host sees it, as that of a LUN does.
func (d Device) IsSameEverywhere() bool {
	return strings.HasPrefix(d.Disk, "/dev/disk/by-id/wwn-") || strings.HasPrefix(d.Disk, "/dev/disk/by-id/scsi-3") ||
		strings.HasPrefix(d.Disk, "/dev/disk/by-id/dm-uuid-mpath-")
}
