package spec

import (
	"path"
	"slices"
	"strings"
)

// Uncompressed is the Compression of an image whose name wrongly says that it is compressed.
const Uncompressed = "none"

// FormatOVF is the Format of an image that is the description of a machine, with the files of its disks beside it.
const FormatOVF = "ovf"

// foreignFormats are the formats of other hypervisors. Each is also the ending of its files' names.
var foreignFormats = []string{"vmdk", "vdi", "vhd", "vhdx", "ova", FormatOVF}

// compressions maps the endings of compressed files to values of Image.Compression.
var compressions = map[string]string{".gz": "gz", ".xz": "xz", ".zst": "zst", ".bz2": "bz2"}

// FormatOfName returns the format and the compression that a file's name stands for. The format is "" if the name
// doesn't say. Neither does "x.img": Ubuntu publishes qcow2 files under such names, and others raw ones, which they
// nearly always compress.
func FormatOfName(name string) (format, compression string) {
	name, compression = cutCompression(name)
	switch ending := strings.TrimPrefix(path.Ext(name), "."); {
	case ending == "qcow2", ending == "raw", ending == FormatISO, slices.Contains(foreignFormats, ending):
		return ending, compression
	case ending == "img" && compression != "":
		return "raw", compression
	}
	return "", compression
}

// cutCompression returns a name in lower case without the ending of a compressed file, and that compression.
func cutCompression(name string) (rest, compression string) {
	name = strings.ToLower(name)
	if compression = compressions[path.Ext(name)]; compression != "" {
		name = strings.TrimSuffix(name, path.Ext(name))
	}
	return name, compression
}

// IsFlatVMDK reports whether name denotes the data file of an ESXi disk, which has no header.
func IsFlatVMDK(name string) bool {
	name, _ = cutCompression(name)
	return strings.HasSuffix(name, "-flat.vmdk")
}

// FileName returns the last element of the source's path.
func (i *Image) FileName() string {
	if end := strings.IndexAny(i.Location, "?#"); end >= 0 && IsURL(i.Location) {
		return path.Base(i.Location[:end])
	}
	return path.Base(i.Location)
}

// IsCompressed reports whether the image's file has to be unpacked.
func (i *Image) IsCompressed() bool { return i.Compression != "" && i.Compression != Uncompressed }

// IsAppliance reports whether the image is an exported machine, which may have several disks.
func (i *Image) IsAppliance() bool { return i.Format == "ova" || i.Format == FormatOVF }

// IsConverted reports whether hosts get a qcow2 file that is made from the image's. A compressed raw disk is converted
// too, because its empty parts would otherwise take room on every host.
func (i *Image) IsConverted() bool {
	return slices.Contains(foreignFormats, i.Format) || i.Format == "raw" && i.IsCompressed()
}
