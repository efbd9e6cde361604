package lang

import "github.com/novaplan/novaplan/spec"

var configDriveTable = newBodyTable("config_drive block",
	enumField("type", []spec.ConfigDriveType{spec.NoCloud, spec.ConfigDrive2}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveType { return &d.Type }).
		withDefaultDoc(`"nocloud"`).withDoc("how its files are laid out: as cloud-init has it, or as OpenStack does"),
	enumField("format", []spec.ConfigDriveFormat{spec.VFAT, spec.ISO9660}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveFormat { return &d.Format }).
		withDefaultDoc(`"vfat"`).withDoc("its file system: on a disk, or on a CD-ROM"),
)
