package lang

import "github.com/novaplan/novaplan/spec"

var configDriveTable = newBodyTable("config_drive block",
	enumField("type", []spec.ConfigDriveType{spec.NoCloud, spec.ConfigDrive2}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveType { return &d.Type }).
		withDefaultDoc(`"nocloud"`).withDoc("file layout: cloud-init's NoCloud or OpenStack's"),
	enumField("format", []spec.ConfigDriveFormat{spec.VFAT, spec.ISO9660}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveFormat { return &d.Format }).
		withDefaultDoc(`"vfat"`).withDoc("file system: vfat on a disk, or iso9660 on a CD-ROM"),
)
