// Package qcow2 parses and encodes the header of a qcow2 file, as docs/interop/qcow2 in QEMU describes it. Begin at
// [Parse]. A [Writer] makes a whole file.
//
// A header may come from a guest or a tenant. No input makes this package read outside the bytes that it is given, but
// the values are returned as they are: each caller must check those that it relies on.
package qcow2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
)

// These are the constants of the header.
const (
	Magic         = "QFI\xfb" // the first bytes of the file
	HeaderBytes   = 104       // length of the fixed fields in version 3
	HeaderBytesV2 = 72        // length of the header in version 2
	MaxPath       = 1023      // limit on the length of the backing file's path
	MaxL1Entries  = 4 << 20   // QEMU's limit on the L1 table
)

// These are the bits of Header.Features.
const (
	Dirty           = 1 << iota // the reference counts may be wrong
	Corrupt                     // any table may be wrong
	DataFile                    // the data is in another file
	CompressionType             // compressed clusters aren't deflated
	ExtendedL2                  // each L2 entry has a bitmap of subclusters

	KnownFeatures = Dirty | Corrupt | DataFile | CompressionType | ExtendedL2
)

// These are the kinds of header extension.
const (
	BackingFormatExtension = 0xe2792aca
	BitmapsExtension       = 0x23852875
	DataFileExtension      = 0x44415441
)

// These are the parts of an entry in an L1 or L2 table.
const (
	OffsetMask  = 0x00ff_ffff_ffff_fe00 // the offset of an L2 table, or of a cluster that isn't compressed
	ReadsAsZero = 1
	Compressed  = 1 << 62
	UsedOnce    = 1 << 63
)

// These are the errors of Parse.
var (
	ErrMagic  = errors.New("not a qcow2 file")
	ErrCutOff = errors.New("qcow2 header is cut off")
)

// Header has the fixed fields that follow the magic. Their order and sizes are those of the file. Offsets count bytes
// from the beginning of the file.
type Header struct {
	Version          uint32
	BackingOffset    uint64 // of the backing file's path; 0 if there is no backing file
	BackingLength    uint32 // of that path
	ClusterBits      uint32
	Size             uint64 // of the virtual disk, in bytes
	Encryption       uint32 // 0 means none
	L1Entries        uint32
	L1Offset         uint64
	RefcountOffset   uint64
	RefcountClusters uint32
	Snapshots        uint32
	SnapshotsOffset  uint64

	// Version 2 doesn't store the following fields. Parse gives them the values that it implies.
	Features           uint64 // the incompatible ones, which a reader must know
	CompatibleFeatures uint64
	AutoclearFeatures  uint64
	RefcountOrder      uint32 // a reference count has 1<<RefcountOrder bits
	Length             uint32 // of the header, and so the offset of its first extension
}

const defaultRefcountOrder = 4

// New returns a header of version 3 with reference counts of 16 bits. The caller sets the places of the tables.
func New(clusterBits uint32, size uint64) Header {
	return Header{
		Version: 3, ClusterBits: clusterBits, Size: size, RefcountOrder: defaultRefcountOrder, Length: HeaderBytes,
	}
}

// Parse decodes the header from the first bytes of a file. HeaderBytes are always enough.
func Parse(head []byte) (Header, error) {
	if !bytes.HasPrefix(head, []byte(Magic)) {
		return Header{}, ErrMagic
	}
	var padded [HeaderBytes]byte
	copy(padded[:], head)
	var h Header
	_, _ = binary.Decode(padded[len(Magic):], binary.BigEndian, &h) // Both have the same fixed size.
	if len(head) < h.fixedBytes() {
		return Header{}, ErrCutOff
	}
	if h.Version < 3 {
		h.Features, h.CompatibleFeatures, h.AutoclearFeatures = 0, 0, 0
		h.RefcountOrder, h.Length = defaultRefcountOrder, HeaderBytesV2
	}
	return h, nil
}

// Encode returns the magic and the fields that the header's version stores.
func (h Header) Encode() []byte {
	head, _ := binary.Append([]byte(Magic), binary.BigEndian, h) // It has a fixed size.
	return head[:h.fixedBytes()]
}

func (h Header) fixedBytes() int {
	if h.Version < 3 {
		return HeaderBytesV2
	}
	return HeaderBytes
}

// HasKnownVersion reports whether the version is 2 or 3.
func (h Header) HasKnownVersion() bool { return h.Version == 2 || h.Version == 3 }

// HasValidClusterSize reports whether a cluster has from 512 bytes to 2 MiB.
func (h Header) HasValidClusterSize() bool { return h.ClusterBits >= 9 && h.ClusterBits <= 21 }

// L2EntryBytes returns the length of an entry in an L2 table.
func (h Header) L2EntryBytes() int {
	if h.Features&ExtendedL2 != 0 {
		return 16
	}
	return 8
}

// BackingPath returns the backing file's path from the first bytes of the file. ok is false if head doesn't hold it.
func (h Header) BackingPath(head []byte) (path string, ok bool) {
	return textAt(head, h.BackingOffset, uint64(h.BackingLength))
}

// Extensions yields the kind and content of each header extension that begins in head. The content is "" if head ends
// within it.
func (h Header) Extensions(head []byte) iter.Seq2[uint32, string] {
	return func(yield func(uint32, string) bool) {
		for at := uint64(h.Length); at+8 <= uint64(len(head)); {
			kind, length := binary.BigEndian.Uint32(head[at:]), uint64(binary.BigEndian.Uint32(head[at+4:]))
			content, _ := textAt(head, at+8, length)
			if kind == 0 || !yield(kind, content) {
				return
			}
			at += 8 + (length+7)&^7
		}
	}
}

func textAt(head []byte, at, length uint64) (string, bool) {
	if size := uint64(len(head)); at > size || length > size-at {
		return "", false
	}
	return string(head[at : at+length]), true
}
