package spec

import "slices"

// A volume's source is read, sent to the servers and converted as an image is. It has no block of its own, and nothing
// needs it once the volume exists.

// HasFile reports whether the volume's block has a source.
func (v *Volume) HasFile() bool { return v.Location != "" }

// IsImported reports whether the volume is filled from an image or from a source of its own.
func (v *Volume) IsImported() bool { return v.Image != "" || v.HasFile() }

// File returns the volume's source as an image that has the volume's address.
func (v *Volume) File() Image {
	return Image{
		Address: v.Address, Name: v.Name, Source: v.Source, Location: v.Location, SecretURL: v.SecretURL,
		Written: v.Written, Digest: v.Digest, Checksum: v.Checksum, Format: v.Format, Compression: v.Compression,
		Unverified: v.Unverified,
	}
}

// SetFile makes an image the volume's source. The zero Image removes it.
func (v *Volume) SetFile(i Image) {
	v.Location, v.SecretURL, v.Written, v.Digest = i.Location, i.SecretURL, i.Written, i.Digest
	v.Checksum, v.Format, v.Compression, v.Unverified = i.Checksum, i.Format, i.Compression, i.Unverified
}

// DescribesFile reports whether the volume's block has a source, or what is left of one whose line was removed.
func (v *Volume) DescribesFile() bool { return v.Location+v.Checksum+v.Format+v.Compression != "" }

// IsOfVolume reports whether the image is the source of a volume; see Volume.File.
func (i *Image) IsOfVolume() bool { return i.Address.Kind() == "volume" }

// Files returns the images of a spec, followed by the sources of its volumes. The caller must not edit them.
func (s *Spec) Files() []Image {
	all := slices.Clip(s.Images)
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.HasFile() {
			all = append(all, v.File())
		}
	}
	return all
}

// EditVolumeFiles applies edit to the source of each volume that has one; edit reports whether it changed anything.
// Copies of the spec keep their volumes as they were.
func (s *Spec) EditVolumeFiles(edit func(*Image) bool) {
	s.Volumes = copyOnEdit(s.Volumes, func(v *Volume) bool {
		if !v.HasFile() {
			return false
		}
		file := v.File()
		changed := edit(&file)
		v.SetFile(file)
		return changed
	})
}

// FileAt returns the image or the volume's source that has an address, or nil.
func (x *Index) FileAt(a Address) *Image {
	if v := x.Volumes[a]; v != nil && v.HasFile() {
		return new(v.File())
	}
	return x.Images[a]
}
