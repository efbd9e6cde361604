package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
)

// sector is the unit of raw disks: QEMU rounds their size up to it.
const sector = 512

// Inspect checks that r, which has size bytes, is a self-contained image in the given format, and returns its virtual
// size. An OVA must have one disk, whose size is 0 if it is compressed. Its errors wrap ErrFormat.
func Inspect(r io.ReaderAt, size int64, format string) (virtual int64, err error) {
	head, err := readHead(r)
	if err != nil {
		return 0, err
	}
	switch format {
	case "qcow2":
		if virtual, err = inspectQcow2(head); err == nil {
			err = inspectTables(r, head, size)
		}
	case "raw", flatVMDK:
		virtual, err = (size+sector-1)/sector*sector, inspectRaw(r, head, size)
	case "iso":
		virtual, err = (size+sector-1)/sector*sector, inspectISO(r, head)
	case "ova":
		return inspectSoleDisk(io.NewSectionReader(r, 0, size))
	default:
		virtual, err = inspectForeign(io.NewSectionReader(r, 0, size), head, format)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return virtual, nil
}

// readHead returns the first sector of a file, or all of a shorter one.
func readHead(r io.ReaderAt) ([]byte, error) {
	head := make([]byte, sector)
	n, err := r.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return head[:n], nil
}

// These are offsets and values of the big-endian qcow2 header; see docs/interop/qcow2 in QEMU.
const (
	qcow2Magic       = "QFI\xfb"
	qcow2Version     = 4
	qcow2Backing     = 8
	qcow2ClusterBits = 20
	qcow2Size        = 24
	qcow2Crypt       = 32
	qcow2Incompat    = 72 // since version 3

	qcow2HeadV2 = 72
	qcow2HeadV3 = 104

	incompatCorrupt  = 1 << 1
	incompatDataFile = 1 << 2
	// incompatKnown are dirty, corrupt, data file, compression type and extended L2 entries.
	incompatKnown = 1<<5 - 1
)

func inspectQcow2(head []byte) (int64, error) {
	if !bytes.HasPrefix(head, []byte(qcow2Magic)) {
		return 0, contradiction("a qcow2 file", head)
	}
	if len(head) < qcow2HeadV2 {
		return 0, errors.New("qcow2 header is cut off")
	}
	u32 := func(at int) uint32 { return binary.BigEndian.Uint32(head[at:]) }
	u64 := func(at int) uint64 { return binary.BigEndian.Uint64(head[at:]) }
	switch version := u32(qcow2Version); {
	case version != 2 && version != 3:
		return 0, fmt.Errorf("qcow2 version %d is not known", version)
	case u64(qcow2Backing) != 0:
		return 0, errors.New("the image has a backing file: flatten it (qemu-img convert -O qcow2)")
	case u32(qcow2Crypt) != 0:
		return 0, errors.New("the image is encrypted, which is not supported")
	case u32(qcow2ClusterBits) < 9 || u32(qcow2ClusterBits) > 21:
		return 0, fmt.Errorf("qcow2 cluster size 2^%d is not valid", u32(qcow2ClusterBits))
	case version == 3:
		if len(head) < qcow2HeadV3 {
			return 0, errors.New("qcow2 header is cut off")
		}
		if err := inspectFeatures(u64(qcow2Incompat)); err != nil {
			return 0, err
		}
	}
	size := u64(qcow2Size)
	if size == 0 || size > math.MaxInt64/2 {
		return 0, fmt.Errorf("qcow2 says that its disk has %d bytes", size)
	}
	return int64(size), nil
}

func inspectFeatures(features uint64) error {
	switch {
	case features&incompatDataFile != 0:
		return errors.New("the image keeps its data in an external file: flatten it (qemu-img convert -O qcow2)")
	case features&incompatCorrupt != 0:
		return errors.New("the image is marked corrupt (qemu-img check -r)")
	case features&^incompatKnown != 0:
		return fmt.Errorf("the image has unknown qcow2 features %#x", features&^incompatKnown)
	}
	return nil
}

// inspectRaw accepts any content that isn't recognised as another format. With a mislabelled file, the guest would try
// to boot from that format's header.
func inspectRaw(r io.ReaderAt, head []byte, size int64) error {
	if size == 0 {
		return errors.New("the file is empty")
	}
	if recognise(head).name != "" {
		return contradiction("a raw disk", head)
	}
	// A fixed VHD is a raw disk with a footer.
	foot := make([]byte, 8)
	if size >= sector {
		if _, err := r.ReadAt(foot, size-sector); err == nil && string(foot) == "conectix" {
			return errors.New(`not a raw disk, it looks like vhd: its format is "vhd"`)
		}
	}
	return nil
}

// inspectISO looks for the first volume descriptor of ISO 9660, or for that which announces UDF.
func inspectISO(r io.ReaderAt, head []byte) error {
	const at = 16*2048 + 1
	id := make([]byte, 5)
	if _, err := r.ReadAt(id, at); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if recognise(head).name != "" || string(id) != "CD001" && string(id) != "BEA01" {
		return contradiction("an ISO", head)
	}
	return nil
}
