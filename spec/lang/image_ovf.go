package lang

import "github.com/novaplan/novaplan/spec"

// checkOVF refuses what can't work for an image that consists of several files.
func (c *checker) checkOVF(i *spec.Image) {
	switch {
	case i.Format != spec.FormatOVF:
	case spec.IsURL(i.Location) || i.IsUpload() || i.IsCompressed():
		c.fail("source", "Invalid value for source", "An OVF only describes a machine, whose disks lie beside it. "+
			"Put all its files, unpacked, into a local folder, or pack them into an OVA: tar -cf a.ova *.ovf *.vmdk.")
	case i.Checksum != "":
		c.fail("checksum", "Invalid value for checksum", "This would cover the description and none of the disks. "+
			"Leave it out: the disks are compared with the manifest (.mf) beside the OVF.")
	}
}
