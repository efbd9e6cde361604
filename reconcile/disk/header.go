package disk

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/novaplan/novaplan/internal/qcow2"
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
		var h qcow2.Header
		if h, err = inspectQcow2(head); err == nil {
			virtual, err = int64(h.Size), inspectTables(r, h, size)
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

// inspectQcow2 returns the header of a qcow2 file, if it describes a disk that needs no other file and no key.
func inspectQcow2(head []byte) (qcow2.Header, error) {
	h, err := qcow2.Parse(head)
	switch {
	case errors.Is(err, qcow2.ErrMagic):
		return h, wrongFormatError("a qcow2 file", head)
	case err != nil:
		return h, err
	case !h.HasKnownVersion():
		return h, fmt.Errorf("qcow2 version %d is not known", h.Version)
	case h.BackingOffset != 0:
		return h, errors.New("the image has a backing file: flatten it (qemu-img convert -O qcow2)")
	case h.Encryption != 0:
		return h, errors.New("the image is encrypted, which is not supported")
	case !h.HasValidClusterSize():
		return h, fmt.Errorf("qcow2 cluster size 2^%d is not valid", h.ClusterBits)
	case h.Features&qcow2.DataFile != 0:
		return h, errors.New("the image keeps its data in an external file: flatten it (qemu-img convert -O qcow2)")
	case h.Features&qcow2.Corrupt != 0:
		return h, errors.New("the image is marked corrupt (qemu-img check -r)")
	case h.Features&^qcow2.KnownFeatures != 0:
		return h, fmt.Errorf("the image has unknown qcow2 features %#x", h.Features&^qcow2.KnownFeatures)
	case h.Size == 0 || h.Size > math.MaxInt64/2:
		return h, fmt.Errorf("qcow2 says that its disk has %d bytes", h.Size)
	}
	return h, nil
}

// inspectRaw accepts any content that isn't recognised as another format. With a mislabelled file, the guest would try
// to boot from that format's header.
func inspectRaw(r io.ReaderAt, head []byte, size int64) error {
	if size == 0 {
		return errors.New("the file is empty")
	}
	if recognise(head).name != "" {
		return wrongFormatError("a raw disk", head)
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
		return wrongFormatError("an ISO", head)
	}
	return nil
}
