package lang

import "github.com/novaplan/novaplan/spec"

var configDriveTable = body("config_drive block",
	enumField("type", []spec.ConfigDriveType{spec.NoCloud, spec.ConfigDrive2}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveType { return &d.Type }).
		or(`"nocloud"`).is("how its files are laid out: as cloud-init has it, or as OpenStack does"),
	enumField("format", []spec.ConfigDriveFormat{spec.VFAT, spec.ISO9660}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveFormat { return &d.Format }).
		or(`"vfat"`).is("its file system: on a disk, or on a CD-ROM"),
)
