package state

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// The attributes that hold the tags of devices, for the config drive.
const (
	AttrNICTag    = "nic_tag:"   // of an instance, followed by the name of the NIC
	AttrDiskTag   = "disk_tag:"  // of an instance, followed by the role of the disk
	AttrVolumeTag = "device_tag" // of a volume; each attachment sets it
)

// AttrSnapshotProperty, followed by its name, is an image property that a client has asked for with a snapshot. It
// overrides what the snapshot inherits.
const AttrSnapshotProperty = "snapshot_property:"

// addAskedProperties gives a snapshot that is being recorded the properties of its object.
func (t *transition) addAskedProperties(s *DiskSnapshot) {
	o, ok := t.Objects.Get(string(s.Address))
	if !ok || t.Level < levelRealSize {
		return
	}
	asked := map[string]string{}
	for key, value := range o.Attributes {
		if name, ok := strings.CutPrefix(key, AttrSnapshotProperty); ok {
			asked[name] = value
		}
	}
	if len(asked) == 0 {
		return
	}
	s.Properties, s.Parts = spec.MergeProperties(s.Properties, asked), slices.Clone(s.Parts)
	if boot := s.BootPart(); boot != nil {
		var image VolumeImage
		if boot.Image != nil {
			image = *boot.Image
		}
		image.Properties = spec.MergeProperties(image.Properties, asked)
		boot.Image = &image
	}
}
