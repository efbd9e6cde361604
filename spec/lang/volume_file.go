package lang

import (
	"cmp"

	"github.com/novaplan/novaplan/spec"
)

// onVolumeFile returns the check of an image's attribute as one of a volume's.
func onVolumeFile(check func(*arg, *spec.Image)) func(*arg, *spec.Volume) {
	return func(a *arg, v *spec.Volume) {
		file := v.File()
		check(a, &file)
		v.SetFile(file)
	}
}

// checkVolumeFile fills in the format of a volume's source, and refuses what can't fill a volume. It never looks at the
// file, which may be gone or have other content once the volume exists. For the same reason it accepts the arguments
// that describe a source without one; a plan refuses to create such a volume.
func (c *checker) checkVolumeFile(v *spec.Volume) {
	if v.DescribesFile() && v.Image+v.CopyOf() != "" {
		name := "compression"
		switch {
		case v.HasFile():
			name = "source"
		case v.Checksum != "":
			name = "checksum"
		case v.Format != "":
			name = "format"
		}
		c.fail(name, "Conflicting sources", "%s is for a volume that is filled from a file, and this one is filled "+
			"from %s. Leave one of them out.", name, cmp.Or(v.Image, v.CopyOf()).Local())
		return
	}
	if !v.HasFile() {
		return
	}
	file := v.File()
	format, compression := spec.FormatOfName(file.FileName())
	setFormat(&file, format, compression)
	v.SetFile(file)
	c.checkOVF(&file)
	switch {
	case file.Format == spec.FormatISO:
		c.fail("source", "Invalid value for source", "A volume is filled from a disk, not from an ISO. Make that the "+
			"source of an image, and give the instance a cdrom block.")
	case !file.IsAppliance() && v.Disk != "" && v.Disk != "1":
		c.fail("disk", "Invalid value for disk",
			"%s is one disk; only an OVA or OVF has several. Leave disk out.", file.FileName())
	case spec.WithoutLogins(v.Checksum) != v.Checksum:
		c.fail("checksum", "Invalid value for checksum",
			"The checksum list of a volume can't have a login. Write the checksum itself.")
	}
}
