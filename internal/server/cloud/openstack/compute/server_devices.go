package compute

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// blockDevice is one element of block_device_mapping_v2.
type blockDevice struct {
	UUID                string    `json:"uuid"`
	SourceType          string    `json:"source_type"`
	DestinationType     string    `json:"destination_type"`
	BootIndex           *rest.Int `json:"boot_index"`
	VolumeSize          rest.Int  `json:"volume_size"`
	DeleteOnTermination rest.Bool `json:"delete_on_termination"`
	Tag                 string    `json:"tag"`
	// As in Nova with libvirt, the guest names its devices itself. The other fields only have their defaults here.
	DeviceName  string `json:"device_name"`
	DeviceType  string `json:"device_type"`
	DiskBus     string `json:"disk_bus"`
	GuestFormat string `json:"guest_format"`
	VolumeType  string `json:"volume_type"`
}

// legacyDevice is one element of block_device_mapping.
type legacyDevice struct {
	SnapshotID          string    `json:"snapshot_id"`
	VolumeSize          rest.Int  `json:"volume_size"`
	VolumeID            string    `json:"volume_id"`
	DeviceName          string    `json:"device_name"`
	DeleteOnTermination rest.Bool `json:"delete_on_termination"`
}

// modern returns the device in the newer form. As in Nova, the one named vda boots.
func (d legacyDevice) modern() blockDevice {
	out := blockDevice{
		UUID: d.VolumeID, SourceType: "volume", VolumeSize: d.VolumeSize, DeleteOnTermination: d.DeleteOnTermination,
	}
	if d.SnapshotID != "" {
		out.UUID, out.SourceType = d.SnapshotID, "snapshot"
	}
	if strings.TrimPrefix(d.DeviceName, "/dev/") == "vda" {
		out.BootIndex = new(rest.Int)
	}
	return out
}

func invalidMapping(why string) error {
	return cloud.Errorf(cloud.Invalid, "Block Device Mapping is Invalid: %s", why)
}

// check refuses a device that Nova would refuse whatever its driver supports.
func (d blockDevice) check() error {
	isLocal := d.DestinationType == "local"
	switch {
	case !slices.Contains([]string{"volume", "image", "snapshot", "blank"}, d.SourceType):
		return invalidMapping("The source_type is volume, image, snapshot or blank.")
	case !slices.Contains([]string{"", "volume", "local"}, d.DestinationType):
		return invalidMapping("The destination_type is volume or local.")
	case (d.UUID == "") != (d.SourceType == "blank"):
		return invalidMapping("A blank device has no UUID, and every other needs one.")
	case d.VolumeSize < 0:
		return invalidMapping("The volume_size can't be negative.")
	case len(d.DeviceName) > cloud.MaxText || strings.Contains(d.DeviceName, " "):
		return invalidMapping("The device_name is too long, or has a space.")
	case isLocal && d.VolumeType != "":
		return invalidMapping("A local device has no volume_type.")
	case isLocal && d.SourceType == "image" && (d.BootIndex == nil || *d.BootIndex != 0):
		return invalidMapping("An image on a local device needs the boot_index 0.")
	}
	return nil
}

// setBlockDevices takes the image and the volumes of a launch from the request's block devices.
func (s *newServer) setBlockDevices(l *cloud.Launch) error {
	if len(s.BlockDevices) > 0 && len(s.OldBlockDevices) > 0 {
		return invalidMapping("Use either block_device_mapping or block_device_mapping_v2.")
	}
	devices, hasRoot := s.BlockDevices, false
	for _, d := range s.OldBlockDevices {
		devices = append(devices, d.modern())
	}
	for _, d := range devices {
		boots := d.BootIndex != nil && *d.BootIndex == 0
		switch err := d.check(); {
		case err != nil:
			return err
		case d.DeviceType != "" && d.DeviceType != "disk", d.DiskBus != "" && d.DiskBus != "virtio":
			return cloud.Errorf(cloud.NotImplemented, "Block devices are virtio disks.")
		case boots && hasRoot:
			return invalidMapping("Only one device has the boot_index 0.")
		case boots && d.SourceType == "image" && d.DestinationType != "volume":
			l.Image = d.UUID
		case d.isEphemeral(): // See checkBlockDevices.
		default:
			a, err := d.attachment()
			a.Boot = boots
			if err != nil {
				return err
			}
			l.Volumes = append(l.Volumes, a)
		}
		hasRoot = hasRoot || boots
	}
	return nil
}

// isEphemeral reports whether the device is an empty local disk.
func (d blockDevice) isEphemeral() bool {
	return d.SourceType == "blank" && d.DestinationType == "local" && d.GuestFormat == "" &&
		(d.BootIndex == nil || *d.BootIndex != 0)
}

// checkBlockDevices checks the tags of the devices, and that an empty local one is the flavor's ephemeral disk. It adds
// the tags of local disks to the server's attributes.
func (s *newServer) checkBlockDevices(r *rest.Request, l *cloud.Launch) error {
	hasEphemeral := false
	for _, d := range s.BlockDevices {
		if err := checkDeviceTag(r, d.Tag, 32); err != nil {
			return err
		}
		role := "root"
		if d.isEphemeral() {
			flavor, err := r.View.Flavors().Find("Flavor", l.Flavor)
			if err != nil {
				return err
			}
			gib := rest.Int((flavor.Block.Ephemeral + 1023) >> 10)
			if hasEphemeral || gib == 0 || cmp.Or(d.VolumeSize, gib) != gib {
				return cloud.Errorf(cloud.Invalid, "A server has one blank local device, the ephemeral disk of its "+
					"flavor, which has %d GiB. Ask for that size, choose another flavor, or use a volume.", gib)
			}
			role, hasEphemeral = "ephemeral", true
		} else if d.SourceType != "image" || d.DestinationType == "volume" {
			continue
		}
		if d.Tag != "" {
			l.Attributes[state.AttrDiskTag+role] = d.Tag
		}
	}
	return nil
}

// checkDeviceTag checks the tag of a device, which may be empty. The request takes one from a microversion on.
func checkDeviceTag(r *rest.Request, tag string, since int) error {
	if tag == "" {
		return nil
	}
	return cmp.Or(requireVersion(r, "tag", since, true), checkTags([]string{tag}))
}

// attachment translates a device that is a volume.
func (d blockDevice) attachment() (cloud.Attachment, error) {
	a := cloud.Attachment{
		New:                 &cloud.NewVolume{GiB: int64(d.VolumeSize), Pool: d.VolumeType},
		DeleteOnTermination: bool(d.DeleteOnTermination), Tag: d.Tag,
	}
	switch {
	case d.SourceType == "volume" && d.DestinationType != "local":
		a.Volume, a.New = d.UUID, nil
	case d.SourceType == "snapshot" && d.DestinationType != "local":
		a.New.Snapshot = d.UUID
	case d.SourceType != "image" && d.SourceType != "blank" || d.DestinationType != "volume":
		return a, cloud.Errorf(cloud.NotImplemented,
			"A %s device from a %s source is not supported. Ephemeral and swap disks come from the flavor.",
			d.DestinationType, d.SourceType)
	case d.VolumeSize == 0:
		return a, invalidMapping("A blank volume, or one from an image, needs a volume_size.")
	case d.SourceType == "image":
		a.New.Image = d.UUID
	}
	return a, nil
}
