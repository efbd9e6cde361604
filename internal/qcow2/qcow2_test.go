package qcow2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
)

// numbered returns a header in which each field but the version holds its offset in QEMU's specification.
func numbered(version uint32) []byte {
	head := make([]byte, HeaderBytes)
	copy(head, "QFI\xfb")
	binary.BigEndian.PutUint32(head[4:], version)
	for _, at := range []uint32{16, 20, 32, 36, 56, 60, 96, 100} {
		binary.BigEndian.PutUint32(head[at:], at)
	}
	for _, at := range []uint64{8, 24, 40, 48, 64, 72, 80, 88} {
		binary.BigEndian.PutUint64(head[at:], at)
	}
	return head
}

func TestParse(t *testing.T) {
	v2 := Header{
		Version: 2, BackingOffset: 8, BackingLength: 16, ClusterBits: 20, Size: 24, Encryption: 32, L1Entries: 36,
		L1Offset: 40, RefcountOffset: 48, RefcountClusters: 56, Snapshots: 60, SnapshotsOffset: 64,
		RefcountOrder: 4, Length: 72,
	}
	v3 := v2
	v3.Version, v3.RefcountOrder, v3.Length = 3, 96, 100
	v3.Features, v3.CompatibleFeatures, v3.AutoclearFeatures = 72, 80, 88
	for name, c := range map[string]struct {
		head []byte
		want Header
		err  error
	}{
		"version 3":                 {numbered(3), v3, nil},
		"version 2":                 {numbered(2)[:72], v2, nil},
		"version 2 has no features": {numbered(2), v2, nil},
		"version 3, cut off":        {numbered(3)[:103], Header{}, ErrCutOff},
		"version 2, cut off":        {numbered(2)[:71], Header{}, ErrCutOff},
		"only the magic":            {numbered(3)[:4], Header{}, ErrCutOff},
		"another format":            {make([]byte, 512), Header{}, ErrMagic},
		"empty":                     {nil, Header{}, ErrMagic},
	} {
		if got, err := Parse(c.head); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", name, got, err, c.want, c.err)
		}
	}
}

func TestLimits(t *testing.T) {
	for bits, want := range map[uint32]bool{0: false, 8: false, 9: true, 21: true, 22: false, math.MaxUint32: false} {
		if New(bits, 1).HasValidClusterSize() != want {
			t.Errorf("clusters of 2^%d bytes: want valid = %t", bits, want)
		}
	}
	for version, want := range map[uint32]bool{1: false, 2: true, 3: true, 4: false} {
		if (Header{Version: version}).HasKnownVersion() != want {
			t.Errorf("version %d: want known = %t", version, want)
		}
	}
	for features, want := range map[uint64]int{0: 8, 0b01111: 8, 0b10000: 16} {
		if got := (Header{Features: features}).L2EntryBytes(); got != want {
			t.Errorf("features %#b: an L2 entry has %d bytes, want %d", features, got, want)
		}
	}
}

func TestBackingPath(t *testing.T) {
	for _, c := range []struct {
		offset uint64
		length uint32
		want   string
		ok     bool
	}{
		{0, 0, "", true}, {2, 4, "base", true}, {2, 5, "", false}, {7, 0, "", false}, {math.MaxUint64, 2, "", false},
	} {
		got, ok := Header{BackingOffset: c.offset, BackingLength: c.length}.BackingPath([]byte("..base"))
		if got != c.want || ok != c.ok {
			t.Errorf("%+v: got %q, %t", c, got, ok)
		}
	}
}

func TestExtensions(t *testing.T) {
	const format, end = "\xe2\x79\x2a\xca\x00\x00\x00\x03raw\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00\x00\x00"
	for tail, want := range map[string][]string{
		"":                                  nil,
		format[:7]:                          nil,
		format + end + format:               {"e2792aca raw"},
		format + "DATA\x00\x00\x00\x01d":    {"e2792aca raw", "44415441 d"},
		"DATA\xff\xff\xff\xffdata" + format: {"44415441 "},
	} {
		var got []string
		h := New(16, 1)
		for kind, content := range h.Extensions(append(h.Encode(), tail...)) {
			got = append(got, fmt.Sprintf("%x %s", kind, content))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", tail, got, want)
		}
	}
}

// No input causes a panic, and a header is encoded to the bytes that it was parsed from.
func FuzzParse(f *testing.F) {
	f.Add(numbered(2))
	f.Add(numbered(3))
	f.Add(append(New(16, 1<<30).Encode(), "DATA\x00\x00\x00\x01d"...))
	f.Fuzz(func(t *testing.T, head []byte) {
		h, err := Parse(head)
		if err != nil {
			return
		}
		if encoded := h.Encode(); len(encoded) < HeaderBytesV2 || !bytes.HasPrefix(head, encoded) {
			t.Errorf("%x is encoded as %x", head, encoded)
		}
		if path, ok := h.BackingPath(head); ok && len(path) != int(h.BackingLength) {
			t.Errorf("the path %q should have %d bytes", path, h.BackingLength)
		}
		used := 0
		for _, content := range h.Extensions(head) {
			used += 8 + len(content)
		}
		if used > len(head) {
			t.Errorf("the extensions have %d of %d bytes", used, len(head))
		}
	})
}
