package lang

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

var configDriveTable = newBodyTable("config_drive block",
	enumField("type", []spec.ConfigDriveType{spec.NoCloud, spec.ConfigDrive2, spec.Ignition, spec.NoConfigDrive}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveType { return &d.Type }).
		withDefaultDoc(`"nocloud"`).withDoc("layout: cloud-init's NoCloud, OpenStack's, Ignition's JSON in fw_cfg, "+
		"or no drive; [other systems](../guests/systems.md#which-config-drive-a-system-gets) have other defaults"),
	enumField("format", []spec.ConfigDriveFormat{spec.VFAT, spec.ISO9660}, nil,
		func(d *spec.ConfigDrive) *spec.ConfigDriveFormat { return &d.Format }).
		withDefaultDoc(`"vfat"`).withDoc("file system: vfat on a disk, or iso9660 on a CD-ROM"),
)

// checkConfigDrive reports a drive that the guest's system won't read. image is the one that it boots, or nil.
func (c *checker) checkConfigDrive(i *spec.Instance, image *spec.Image) {
	written, at := i.ConfigDrive, c.blockRange("config_drive", 0)
	text, _ := i.UserData.Plain()
	if written == (spec.ConfigDrive{}) && text == "" {
		return
	}
	if written.Type == spec.NoConfigDrive {
		c.checkWithoutDrive(i)
		return
	}
	system := spec.GuestSystem{Windows: i.IsWindows(image), Provisioner: spec.ProvisionerOf(text)}
	if system.Provisioner != "" {
		system.Platform = image.Platform()
	}
	const unread = "The guest won't read its config drive"
	switch drive, isIgnition := written.For(system), system.Provisioner == spec.ForIgnition; {
	case written.Type == spec.Ignition && written.Format != "":
		c.ev.errorOnce(at, "Invalid config_drive", `A drive of type "ignition" has no file system. Remove format.`)
	case written.Type == spec.Ignition && !isIgnition && text != "":
		c.ev.warnOnce(at, unread, `A drive of type "ignition" is for Ignition's JSON, and user_data is something else.`)
	case system.Windows && written.Format == spec.VFAT:
		c.ev.warnOnce(at, unread, "A vfat drive is a virtio disk, for which Windows needs a driver and cloudbase-init "+
			`needs mtools. Write format = "iso9660".`)
	case isIgnition && system.Platform == spec.PlatformQEMU && drive.Type != spec.Ignition:
		c.ev.warnOnce(at, unread, "An image for QEMU reads Ignition's JSON only from fw_cfg. "+
			`Write config_drive { type = "ignition" }.`)
	case system.Platform == spec.PlatformOpenStack && drive.Type != spec.ConfigDrive2:
		c.ev.warnOnce(at, unread, fmt.Sprintf("In an image for OpenStack, %s reads only OpenStack's layout. "+
			`Write config_drive { type = "configdrive-2" }.`, system.Provisioner))
	case isIgnition && system.Platform == "" && written.Type == "":
		c.ev.warnOnce(at, "Ignition may not find its configuration", fmt.Sprintf("The image's name doesn't say which "+
			`platform it is for, so a new guest gets a drive of type %q. Write config_drive { type = "ignition" } for a `+
			`QEMU image, or config_drive { type = "configdrive-2" } for an OpenStack image.`, drive.Type))
	case drive.Type == spec.Ignition && (i.Keypair != "" || len(i.ShownMetadata()) > 0):
		c.ev.warnOnce(at, "The guest gets only its user_data", "fw_cfg has no place for a keypair or metadata. Put "+
			"keys into passwd.users of Ignition's JSON, or use the system's image for OpenStack.")
	}
}

// checkWithoutDrive reports what only a config drive could tell a guest that has none.
func (c *checker) checkWithoutDrive(i *spec.Instance) {
	if i.ConfigDrive.Format != "" {
		c.ev.errorOnce(c.blockRange("config_drive", 0), "Invalid config_drive",
			`With type = "none" there is no drive, and so no file system. Remove format.`)
	}
	for _, one := range []struct {
		name  string
		isSet bool
	}{
		{"keypair", i.Keypair != ""}, {"user_data", !i.UserData.IsZero()},
		{"metadata", len(i.Metadata) > 0 || !i.AdminPass.IsZero()},
	} {
		if one.isSet {
			c.warn(one.name, "The guest doesn't get its "+one.name,
				`%s reaches a guest through its config drive, whose type is "none". Remove one of the two.`, one.name)
		}
	}
	for n := range i.NICs {
		nic := &i.NICs[n]
		network := lookupElement[spec.Network](c.ev, nic.Network)
		if network != nil && network.CIDR != "" && network.DHCP == "" && nic.FixedIP == "" {
			harm := "its port security drops what comes from any other"
			if nic.PortSecurity == spec.PortSecurityOff || network.Unfiltered() != "" {
				harm = "another guest may be given the one that it uses"
			}
			c.ev.warnOnce(c.nicRange(i, nic, "network"), "The guest isn't told its address", fmt.Sprintf(
				"%s gets an address from the cidr of %s, and %s. Without a config drive, nothing tells it the "+
					"assigned address. Write the one that its system uses as fixed_ip.",
				i.Address, network.Address, harm))
		}
	}
}

// bootImage returns the image of an instance or its boot volume, or nil.
func (c *checker) bootImage(i *spec.Instance) *spec.Image {
	if v := lookupElement[spec.Volume](c.ev, i.BootVolume()); v != nil {
		return lookupElement[spec.Image](c.ev, v.Image)
	}
	return lookupElement[spec.Image](c.ev, i.Image)
}
