package disk

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/internal/qcow2"
)

// maxTablesBytes limits the L2 tables that are checked. It covers 8 TiB with the default cluster size.
const maxTablesBytes = 1 << 30

// inspectTables checks that every offset in a qcow2 file's tables lies within the file. The header alone doesn't reveal
// a truncated download.
func inspectTables(r io.ReaderAt, h qcow2.Header, size int64) error {
	if h.L1Entries > qcow2.MaxL1Entries {
		return fmt.Errorf("qcow2 says that its L1 table has %d entries", h.L1Entries)
	}
	t := tableChecker{r: r, size: uint64(size), clusterBits: h.ClusterBits, stride: uint64(h.L2EntryBytes())}
	if h.RefcountClusters > 0 && h.RefcountOffset >= t.size {
		return t.truncatedError("its refcount table", h.RefcountOffset)
	}
	return t.walk(h.L1Offset, uint64(h.L1Entries))
}

// tableChecker walks the L1 and L2 tables of a qcow2 file of size bytes.
type tableChecker struct {
	r           io.ReaderAt
	size        uint64
	clusterBits uint32
	stride      uint64 // bytes of an L2 entry
}

func (t *tableChecker) walk(at, entries uint64) error {
	l1, err := t.read(at, entries*8, "its L1 table")
	if err != nil {
		return err
	}
	cluster := uint64(1) << t.clusterBits
	read := uint64(0)
	for i := range entries {
		l2 := binary.BigEndian.Uint64(l1[i*8:]) & qcow2.OffsetMask
		if l2 == 0 {
			continue
		}
		if read += cluster; read > maxTablesBytes {
			return nil
		}
		table, err := t.read(l2, cluster, "an L2 table")
		if err != nil {
			return err
		}
		if err := t.checkClusters(table); err != nil {
			return err
		}
	}
	return nil
}

// checkClusters checks where the entries of one L2 table point.
func (t *tableChecker) checkClusters(table []byte) error {
	compressedMask := uint64(1)<<(62-(t.clusterBits-8)) - 1
	for at := uint64(0); at+t.stride <= uint64(len(table)); at += t.stride {
		entry := binary.BigEndian.Uint64(table[at:])
		offset := entry & qcow2.OffsetMask
		switch {
		case entry&qcow2.Compressed != 0:
			offset = entry & compressedMask
		case t.stride == 8 && entry&qcow2.ReadsAsZero != 0:
			continue
		}
		if offset >= t.size {
			return t.truncatedError("data", offset)
		}
	}
	return nil
}

// read returns n bytes at offset.
func (t *tableChecker) read(offset, n uint64, part string) ([]byte, error) {
	if offset > t.size || n > t.size-offset {
		return nil, t.truncatedError(part, offset)
	}
	buf := make([]byte, n)
	if _, err := t.r.ReadAt(buf, int64(offset)); err != nil {
		return nil, fmt.Errorf("read %s: %w", part, err)
	}
	return buf, nil
}

func (t *tableChecker) truncatedError(part string, offset uint64) error {
	return fmt.Errorf("the file is cut off: it ends at byte %d, and %s begins at %d; copy or download it again",
		t.size, part, offset)
}
