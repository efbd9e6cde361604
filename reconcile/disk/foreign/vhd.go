package foreign

import (
	"bytes"
	"errors"
	"io"
)

const mergeCheckpoints = "delete the checkpoints first, or merge it (Merge-VHD)"

// These are offsets and values of the big-endian footer of a VHD.
const (
	vhdCookie = "conectix"
	vhdSize   = 48
	vhdType   = 60

	vhdFixed   = 2
	vhdDynamic = 3
)

// VHD checks a disk of Virtual PC, Azure or an old Hyper-V.
func VHD(r *io.SectionReader) (int64, error) {
	head, err := read(r, 0, sector, "the footer")
	if err != nil {
		return 0, err
	}
	footer, err := read(r, uint64(r.Size()-sector), sector, "the footer")
	if err != nil {
		return 0, err
	}
	copied := bytes.HasPrefix(head, []byte(vhdCookie)) // A disk that can grow begins with a copy of its footer.
	switch {
	case !bytes.HasPrefix(footer, []byte(vhdCookie)) && copied:
		return 0, cutOff(r, "the footer")
	case !bytes.HasPrefix(footer, []byte(vhdCookie)):
		return 0, errors.New("not a vhd file, or one that is cut off: it lacks the footer")
	case copied:
		footer = head // QEMU goes by this one.
	}
	size := big.Uint64(footer[vhdSize:])
	switch big.Uint32(footer[vhdType:]) {
	case vhdFixed:
		err = within(r, sector, size, "the end of the data")
	case vhdDynamic:
	default:
		err = hasParent(mergeCheckpoints)
	}
	if err != nil {
		return 0, err
	}
	return virtualSize(size, 1)
}

// These are places in a VHDX, and the GUIDs of its parts as they are stored; see Microsoft's MS-VHDX.
const (
	vhdxRegions    = 192 << 10
	vhdxTableSize  = 64 << 10
	vhdxMetadata   = "\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e"
	vhdxParameters = "\x37\x67\xa1\xca\x36\xfa\x43\x4d\xb3\xb6\x33\xf0\xaa\x44\xe7\x6b"
	vhdxDiskSize   = "\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8"

	vhdxHasParent = 1 << 1
)

var errVHDX = errors.New("the vhdx's metadata is damaged")

// VHDX checks a disk of Hyper-V. QEMU itself refuses one that is cut off.
func VHDX(r *io.SectionReader) (int64, error) {
	regions, err := read(r, vhdxRegions, vhdxTableSize, "the region table")
	if err != nil {
		return 0, err
	}
	region := vhdxEntry(regions[16:], vhdxMetadata)
	if region == nil {
		return 0, errVHDX
	}
	at := little.Uint64(region)
	items, err := read(r, at, vhdxTableSize, "the metadata")
	if err != nil {
		return 0, err
	}
	var values [2][]byte
	for i, id := range [2]string{vhdxParameters, vhdxDiskSize} {
		item := vhdxEntry(items[32:], id)
		if item == nil {
			return 0, errVHDX
		}
		values[i], err = read(r, at+uint64(little.Uint32(item)), 8, "the metadata")
		if err != nil {
			return 0, err
		}
	}
	if little.Uint32(values[0][4:])&vhdxHasParent != 0 {
		return 0, hasParent(mergeCheckpoints)
	}
	return virtualSize(little.Uint64(values[1]), 1)
}

// vhdxEntry returns what follows a GUID in a table with entries of 32 bytes, or nil.
func vhdxEntry(table []byte, id string) []byte {
	for ; len(table) >= 32; table = table[32:] {
		if string(table[:16]) == id {
			return table[16:32]
		}
	}
	return nil
}
