package spec

import (
	"cmp"
	"path"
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
}

// Source returns what the device is called on its host.
func (d Device) Source() string { return cmp.Or(d.USB, d.Disk, d.Folder) }

// String returns a noun phrase, such as "the folder /srv/media".
func (d Device) String() string {
	switch {
	case d.USB != "":
		return "the USB device " + d.USB
	case d.Disk != "":
		return "the disk " + d.Disk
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
	return d.Source() == other.Source() || holds(d, other) || holds(other, d)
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
