package state

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// VolumeImage is what a volume keeps of the image that its content came from, like Cinder's volume_image_metadata. It
// is immutable, so later edits of the image don't reach it.
type VolumeImage struct {
	Address    spec.Address      `json:"address,omitempty"` // at that time
	Name       string            `json:"name,omitempty"`
	MinDisk    spec.MiB          `json:"min_disk,omitempty"`
	MinRAM     spec.MiB          `json:"min_ram,omitempty"`
	Properties map[string]string `json:"properties,omitempty"`
}

// newVolumeImage returns what a volume keeps of an image, or nil for none.
func newVolumeImage(i *spec.Image) *VolumeImage {
	if i == nil {
		return nil
	}
	return &VolumeImage{i.Address, i.Name, i.MinDisk, i.MinRAM, i.Properties}
}

// Requirements returns an image with what the system asks of its flavor and host. The flavor's disk doesn't matter.
func (i *VolumeImage) Requirements() *spec.Image {
	if i == nil {
		return nil
	}
	return &spec.Image{Address: i.Address, Name: i.Name, MinRAM: i.MinRAM, Properties: i.Properties}
}

// VolumeImage returns the image that a volume's content came from or will come from, or nil. If the record doesn't
// have it, it follows from the volume's block.
func (st State) VolumeImage(volume spec.Address) *VolumeImage {
	for range len(st.Desired.Spec.Volumes) + 1 { // The sources may form a cycle.
		if have, ok := st.Volumes.Get(string(volume)); ok && have.Image != nil {
			return have.Image
		}
		switch want := st.Desired.Index.Volumes[volume]; {
		case want == nil:
			return nil
		case want.SourceVolume != "":
			volume = want.SourceVolume
		case want.Snapshot != "":
			var image *VolumeImage
			if image, volume = st.imageOfPart(want.Snapshot, want.Disk); volume == "" {
				return image
			}
		default:
			return newVolumeImage(st.WantedImage(want.Image))
		}
	}
	return nil
}

// imageOfPart returns the image of a disk in a snapshot or, if that is yet to be taken of a volume, the volume.
func (st State) imageOfPart(snapshot spec.Address, disk string) (image *VolumeImage, volume spec.Address) {
	if s, taken := st.Snapshots.Get(string(snapshot)); taken {
		part, _ := s.Part(disk) // The plan reports a wrong name.
		return part.Image, ""
	}
	at := slices.IndexFunc(st.Desired.Spec.Snapshots, func(b spec.Snapshot) bool { return b.Address == snapshot })
	if at < 0 {
		return nil, ""
	}
	b := &st.Desired.Spec.Snapshots[at]
	in, recorded := st.Instances.Get(string(b.Instance))
	switch want := st.Desired.Index.Instances[b.Instance]; {
	case b.Volume != "":
		return nil, b.Volume
	case disk != "" && disk != "root":
		return nil, spec.Address(disk).In(snapshot.Tenant())
	case recorded:
		return st.rootImage(in), in.BootVolume()
	case want != nil:
		return st.rootImage(&Instance{Image: want.Image, Setup: &Setup{Properties: want.Properties}}), want.BootVolume()
	}
	return nil, ""
}

// rootImage returns what a copy of an instance's root disk keeps of its image and its own properties.
func (st State) rootImage(in *Instance) *VolumeImage {
	built := st.WantedImage(in.Image)
	image := cmp.Or(newVolumeImage(built), &VolumeImage{Address: in.Image, Name: in.Image.Short()})
	image.Properties = in.PropertiesWith(built)
	return image
}

// ImageOfDisk returns the SnapshotPart.Image for one of an instance's disks.
func (st State) ImageOfDisk(in *Instance, d Disk) *VolumeImage {
	switch {
	case d.IsVolume():
		return st.VolumeImage(d.Volume.Address)
	case d.Boots():
		return st.rootImage(in)
	}
	return nil
}

// BootPart returns the boot volume in a snapshot of a whole guest, or nil.
func (s *DiskSnapshot) BootPart() *SnapshotPart {
	if at := slices.IndexFunc(s.Parts, func(p SnapshotPart) bool { return p.Boot }); at >= 0 && s.AllDisks {
		return &s.Parts[at]
	}
	return nil
}

// IsVolumeBacked reports whether the instance boots from a volume. It then has neither an image nor a root disk.
func (in *Instance) IsVolumeBacked() bool { return in.BootImage != nil }

// BootVolume returns the volume that the instance boots from. It is "" while the instance is shelved or in the trash.
func (in *Instance) BootVolume() spec.Address {
	for i := range in.Disks {
		if in.Disks[i].Volume.Boot {
			return in.Disks[i].Volume.Address
		}
	}
	return ""
}

// Boots reports whether the disk holds the guest's system, as its root disk or its boot volume.
func (d *Disk) Boots() bool { return d.Role == "root" || d.Volume.Boot }

// BootDisk returns the volume as the first disk of an instance.
func (v *Volume) BootDisk() Disk {
	d := v.DiskFor(nil)
	d.Volume.Boot, d.Volume.Slot = true, 0
	return d
}

// IsSizeOf is Size.IsOf for a size of this instance. Without a root disk, the flavor's disk doesn't count.
func (in *Instance) IsSizeOf(s Size, f *spec.Flavor) bool {
	if in.IsVolumeBacked() {
		s.DiskMiB = int64(f.Disk)
	}
	return s.IsOf(f)
}
