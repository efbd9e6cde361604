package foreign

import (
	"encoding/binary"
	"fmt"
	"io"
)

const sector = 512

// MaxVirtual is the size of the largest disk that is converted, in bytes.
const MaxVirtual = 16 << 40

var little, big = binary.LittleEndian, binary.BigEndian

// read returns n bytes at an offset, or an error that names the part if the file ends before them.
func read(r *io.SectionReader, at, n uint64, part string) ([]byte, error) {
	if err := within(r, at, n, part); err != nil {
		return nil, err
	}
	buf := make([]byte, n)
	if _, err := r.ReadAt(buf, int64(at)); err != nil && n > 0 {
		return nil, fmt.Errorf("read %s: %w", part, err)
	}
	return buf, nil
}

// within fails unless the file has n bytes at an offset.
func within(r *io.SectionReader, at, n uint64, part string) error {
	if size := uint64(r.Size()); at > size || n > size-at {
		return cutOff(r, part)
	}
	return nil
}

func cutOff(r *io.SectionReader, part string) error {
	return fmt.Errorf("the file is cut off: it ends at byte %d, before %s; copy or download it again", r.Size(), part)
}

// virtualSize checks the size that a header states, as a count of units.
func virtualSize(count, unit uint64) (int64, error) {
	switch {
	case count > MaxVirtual/unit:
		return 0, fmt.Errorf("the disk is larger than the limit of %d TiB", MaxVirtual>>40)
	case count == 0 || count*unit%sector != 0:
		return 0, fmt.Errorf("the header says that the disk has %d bytes", count*unit)
	}
	return int64(count * unit), nil
}

// hasParent is the error for a disk that holds only the changes to another.
func hasParent(advice string) error {
	return fmt.Errorf("the disk is a snapshot or linked clone, and holds only the changes to its parent: %s", advice)
}
