package disk

import (
	"bytes"
	"path"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These formats are the same for every type of pool. The format of a new disk is a trait of its pool.
const (
	// CopyFormat is the format of the copies that QEMU makes into files, and of converted images.
	CopyFormat = "qcow2"
	// FileFormat is the format of volumes that hold plain bytes: config drives, ISOs, NVRAM files and probes.
	FileFormat = "raw"
)

// HasHeader reports whether a disk of a format has a header that QEMU writes, and that its guest can't forge.
func HasHeader(format string) bool { return format == "qcow2" }

// Unmask corrects a host's description of a disk whose format is recorded. Hosts tell a file's format from its content,
// so a guest that writes a qcow2 header to its raw disk could otherwise choose the size and the backing file of a copy.
func Unmask(v hypervisor.Volume, format string) hypervisor.Volume {
	if format == "raw" && v.Format != "raw" {
		v.Format, v.Bytes, v.BackingPath = "raw", v.FileBytes, ""
	}
	return v
}

// FitsNVRAM reports whether UEFI variables have the format that libvirt expects of an NVRAM file of this name.
func FitsNVRAM(name string, variables []byte) bool {
	return bytes.HasPrefix(variables, []byte(qcow2.Magic)) == (path.Ext(name) == ".qcow2")
}

// VersionOf returns a file's time of last write. For a volume that has none, it returns what identifies the volume.
func VersionOf(file string, info hypervisor.FileInfo) int64 {
	if hypervisor.TypeOf(file).Traits().WriteTimes {
		return info.Modified
	}
	return info.Changed
}
