package foreign

import "io"

// These are offsets and values of the little-endian header of a VDI, version 1.1.
const (
	vdiType       = 76
	vdiData       = 344
	vdiSize       = 368
	vdiBlockSize  = 376
	vdiBlocksUsed = 388

	vdiDynamic = 1
	vdiFixed   = 2
)

// VDI checks a disk of VirtualBox.
func VDI(r *io.SectionReader) (int64, error) {
	head, err := read(r, 0, sector, "the end of the header")
	if err != nil {
		return 0, err
	}
	u32 := func(at int) uint64 { return uint64(little.Uint32(head[at:])) }
	if kind := u32(vdiType); kind != vdiDynamic && kind != vdiFixed {
		return 0, hasParent("clone it into one file (VBoxManage clonemedium)")
	}
	if err := within(r, u32(vdiData), u32(vdiBlocksUsed)*u32(vdiBlockSize), "the end of the data"); err != nil {
		return 0, err
	}
	size := little.Uint64(head[vdiSize:])
	return virtualSize(size/sector+min(size%sector, 1), sector)
}
