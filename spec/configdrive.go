package spec

import "cmp"

// ConfigDriveType is the layout of the files on a config drive.
type ConfigDriveType string

// The layouts are named after the cloud-init data sources that read them. cloudbase-init also reads both.
const (
	NoCloud      ConfigDriveType = "nocloud"
	ConfigDrive2 ConfigDriveType = "configdrive-2" // OpenStack's, version 2
)

// Ignition is a drive without a file system. It holds the user data alone, which QEMU also offers through fw_cfg.
const Ignition ConfigDriveType = "ignition"

// NoConfigDrive gives the guest no drive at all, so that its system keeps the settings that it has.
const NoConfigDrive ConfigDriveType = "none"

// ConfigDriveFormat is the file system of a config drive, as Nova calls it.
type ConfigDriveFormat string

// A VFAT drive is attached as a disk, an ISO9660 drive as a CD-ROM.
const (
	VFAT    ConfigDriveFormat = "vfat"
	ISO9660 ConfigDriveFormat = "iso9660"
)

// ConfigDrive describes the drive from which a guest reads its name, keys, addresses and user data.
type ConfigDrive struct {
	Type   ConfigDriveType   `json:"type,omitempty"`   // "" is nocloud
	Format ConfigDriveFormat `json:"format,omitempty"` // "" is vfat
}

// Explicit returns d with the defaults filled in, so that two drives can be compared with ==.
func (d ConfigDrive) Explicit() ConfigDrive {
	return ConfigDrive{cmp.Or(d.Type, NoCloud), cmp.Or(d.Format, VFAT)}
}

// CDROM reports whether the drive is attached as a CD-ROM rather than as a disk.
func (d ConfigDrive) CDROM() bool { return d.Format == ISO9660 && d.Type != Ignition }
