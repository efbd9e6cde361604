package sim

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// qcow2Header is what the simulation keeps in a qcow2 header. A disk that guests write has only that and its Data.
type qcow2Header struct {
	Bytes       int64 // virtual size
	BackingPath string
	WrittenBy   string // the UUID of the guest that wrote last, or "" if the simulation didn't write the file
	WrittenRun  uint64 // and its run
}

// The header is big-endian. It has the magic and version, then the offset of the backing file's path at byte 8, the
// path's length at byte 16, and the virtual size at byte 24. The other offsets are the simulation's own.
const (
	qcow2Magic   = "QFI\xfb"
	writtenRunAt = 40
	pathAt       = 104
	writtenByAt  = 1140
	uuidLength   = 36
)

// parseQcow2Header returns false for other content than qcow2.
func parseQcow2Header(head []byte) (h qcow2Header, ok bool) {
	if len(head) < 32 || string(head[:4]) != qcow2Magic {
		return h, false
	}
	h.Bytes = int64(binary.BigEndian.Uint64(head[24:]))
	at, length := binary.BigEndian.Uint64(head[8:]), uint64(binary.BigEndian.Uint32(head[16:]))
	if size := uint64(len(head)); at > 0 && at <= size && length <= size-at {
		h.BackingPath = string(head[at : at+length])
	}
	if len(head) >= headSize && head[writtenByAt] != 0 {
		h.WrittenBy = string(head[writtenByAt : writtenByAt+uuidLength])
		h.WrittenRun = binary.BigEndian.Uint64(head[writtenRunAt:])
	}
	return h, true
}

// Encode returns headSize bytes.
func (h qcow2Header) Encode() []byte {
	head := make([]byte, headSize)
	copy(head, qcow2Magic)
	binary.BigEndian.PutUint32(head[4:], 2)
	binary.BigEndian.PutUint32(head[20:], 16)
	binary.BigEndian.PutUint64(head[24:], uint64(h.Bytes))
	if h.BackingPath != "" {
		binary.BigEndian.PutUint64(head[8:], pathAt)
		binary.BigEndian.PutUint32(head[16:], uint32(copy(head[pathAt:], h.BackingPath)))
	}
	binary.BigEndian.PutUint64(head[writtenRunAt:], h.WrittenRun)
	copy(head[writtenByAt:writtenByAt+uuidLength], h.WrittenBy)
	return head
}

// keepsMarks reports whether an edit leaves the bit in a header of version 3 that says that its bitmaps are valid.
func keepsMarks(edit func(io.Reader) (io.Reader, error), backingPath string) bool {
	const versionAt, validAt, refcountOrderAt, lengthAt = 7, 95, 99, 103
	head := make([]byte, hypervisor.ClusterBytes)
	copy(head, qcow2Header{BackingPath: backingPath}.Encode())
	head[versionAt], head[validAt], head[refcountOrderAt], head[lengthAt] = 3, 1, 4, lengthAt+1
	edited, err := edit(bytes.NewReader(head))
	if err == nil {
		head, err = io.ReadAll(edited)
	}
	return err == nil && head[validAt]&1 != 0
}
