package foreign

import (
	"bytes"
	"io"
	"strings"
	"testing"
)

func reader(content []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content)))
}

// stream returns an empty vmdk of 1 MiB as VMware and VirtualBox export it, with a footer. qemu-img writes none.
func stream(descriptor string) []byte {
	f := make([]byte, 6*sector)
	copy(f, "KDMV")
	for at, value := range map[int]uint64{
		vmdkCapacity: 2048, vmdkGrain: 128, vmdkDescriptor: 1, vmdkDescriptorSize: 1, vmdkTableEntries: 512,
		vmdkDirectory: vmdkDirectoryAtEnd,
	} {
		little.PutUint64(f[at:], value)
	}
	copy(f[sector:], descriptor)
	copy(f[4*sector:], f[:sector])
	little.PutUint64(f[4*sector+vmdkDirectory:], 2)
	return f
}

const ownExtent = "parentCID=ffffffff\nRDONLY 2048 SPARSE \"a.vmdk\"\n"

func vhd(kind uint32) []byte {
	f := make([]byte, 2*sector)
	copy(f[sector:], vhdCookie)
	big.PutUint64(f[sector+vhdSize:], sector)
	big.PutUint32(f[sector+vhdType:], kind)
	return f
}

func vdi(kind uint32) []byte {
	f := make([]byte, sector)
	little.PutUint32(f[vdiType:], kind)
	little.PutUint64(f[vdiSize:], 1<<20)
	return f
}

func vhdx(flags uint32) []byte {
	const at = vhdxRegions + vhdxTableSize
	f := make([]byte, at+vhdxTableSize+16)
	copy(f[vhdxRegions+16:], vhdxMetadata)
	little.PutUint64(f[vhdxRegions+32:], at)
	for i, id := range []string{vhdxParameters, vhdxDiskSize} {
		copy(f[at+32+32*i:], id)
		little.PutUint32(f[at+48+32*i:], uint32(vhdxTableSize+8*i))
	}
	little.PutUint32(f[at+vhdxTableSize+4:], flags)
	little.PutUint64(f[at+vhdxTableSize+8:], 1<<20)
	return f
}

// These are the files that qemu-img can't make. Package disk tests the others.
func TestHeaders(t *testing.T) {
	for name, tc := range map[string]struct {
		read    func(*io.SectionReader) (int64, error)
		content []byte
		says    string
	}{
		"stream":            {VMDK, stream(ownExtent), ""},
		"no footer":         {VMDK, stream(ownExtent)[:5*sector], "cut off"},
		"flat extent":       {VMDK, stream(`RW 2048 FLAT "other" 0`), `"other", which is never opened`},
		"parent by its id":  {VMDK, stream("parentCID=0a\n" + ownExtent), "its parent"},
		"vhd":               {VHD, vhd(vhdFixed), ""},
		"differencing vhd":  {VHD, vhd(4), "its parent"},
		"vdi":               {VDI, vdi(vdiDynamic), ""},
		"differencing vdi":  {VDI, vdi(4), "its parent"},
		"vhdx":              {VHDX, vhdx(0), ""},
		"differencing vhdx": {VHDX, vhdx(vhdxHasParent), "its parent"},
	} {
		_, err := tc.read(reader(tc.content))
		if (err == nil) != (tc.says == "") || err != nil && !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s: %v, want %q", name, err, tc.says)
		}
	}
}

// No content makes a reader panic, and what is accepted has a size that a disk can have.
func FuzzHeaders(f *testing.F) {
	for _, seed := range [][]byte{stream(ownExtent), vhd(vhdFixed), vdi(vdiFixed), vhdx(0), []byte(`RW 1 VMFS "a"`)} {
		f.Add(seed)
	}
	flat := func(r *io.SectionReader) (int64, error) {
		text, _ := io.ReadAll(r)
		return FlatSize(string(text), "a")
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		for _, read := range []func(*io.SectionReader) (int64, error){VMDK, VDI, VHD, VHDX, flat} {
			if size, err := read(reader(content)); err == nil && (size <= 0 || size > MaxVirtual || size%sector != 0) {
				t.Errorf("a disk of %d bytes", size)
			}
		}
		ParentName(reader(content))
	})
}
