package compute

import (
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
	VolumeID            string    `json:"volume_id"`
	DeviceName          string    `json:"device_name"`
	DeleteOnTermination rest.Bool `json:"delete_on_termination"`
}

// setBlockDevices takes the image and the volumes of a launch from the request's block devices.
func (s *newServer) setBlockDevices(l *cloud.Launch) error {
	devices := s.BlockDevices
	for _, d := range s.OldBlockDevices {
		devices = append(devices, blockDevice{
			UUID: d.VolumeID, SourceType: "volume", DestinationType: "volume",
			DeleteOnTermination: d.DeleteOnTermination,
		})
	}
	for _, d := range devices {
		boots := d.BootIndex != nil && *d.BootIndex == 0
		switch {
		case d.Tag != "":
			return errDeviceTags
		case d.DeviceType != "" && d.DeviceType != "disk", d.DiskBus != "" && d.DiskBus != "virtio":
			return cloud.Errorf(cloud.NotImplemented, "Block devices are virtio disks.")
		case boots && d.SourceType == "image" && d.DestinationType != "volume":
			l.Image = d.UUID
		case boots:
			return cloud.Errorf(cloud.NotImplemented,
				"Servers can't boot from a volume. Boot from the image: the root disk is in a pool too.")
		case d.SourceType == "volume" && d.DestinationType != "local":
			l.Volumes = append(l.Volumes, cloud.Attachment{Volume: d.UUID, Doomed: bool(d.DeleteOnTermination)})
		case d.SourceType == "blank" && d.DestinationType == "volume":
			l.Volumes = append(l.Volumes, cloud.Attachment{
				New:    &cloud.NewVolume{GiB: int64(d.VolumeSize), Pool: d.VolumeType},
				Doomed: bool(d.DeleteOnTermination),
			})
		default:
			return cloud.Errorf(cloud.NotImplemented,
				"A %s device from a %s source is not supported. Ephemeral and swap disks come from the flavor.",
				d.DestinationType, d.SourceType)
		}
	}
	return nil
}
