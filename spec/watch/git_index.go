package watch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"runtime"

	"github.com/novaplan/novaplan/internal/platform"
)

// indexEntry is one file in git's index: its stat data when git last read or wrote it, and its blob.
type indexEntry struct {
	stat []byte // ctime and mtime (8 bytes each), then device, inode, mode, owner, group and size (4 each)
	blob []byte // the object ID: 20 bytes, or 32 in a SHA-256 repository
}

const indexStatBytes = 40

var errUnknownIndex = errors.New("unknown format of git's index")

// findInIndex returns the index entry for path, or nil if there is none. It reads versions 2 to 4; see
// gitformat-index(5).
func findInIndex(index []byte, path string) (*indexEntry, error) {
	if len(index) < 12 || string(index[:4]) != "DIRC" {
		return nil, errUnknownIndex
	}
	// Only the repository's configuration has the ID length, but the index doesn't parse with the wrong one.
	for _, id := range []int{20, 32} {
		if found, err := searchIndex(index, path, id); err == nil {
			return found, nil
		}
	}
	return nil, errUnknownIndex
}

func searchIndex(index []byte, path string, id int) (*indexEntry, error) {
	version, left := binary.BigEndian.Uint32(index[4:]), binary.BigEndian.Uint32(index[8:])
	name := []byte{}
	for at := 12; left > 0; left-- {
		begin, flags := at, at+indexStatBytes+id
		if flags+4 > len(index) || !isValidMode(binary.BigEndian.Uint32(index[at+24:])) {
			return nil, errUnknownIndex
		}
		at = flags + 2
		if version >= 3 && index[flags]&0x40 != 0 {
			at += 2
		}
		if version >= 4 {
			strip, n := readStripLength(index[at:])
			if n == 0 || strip > len(name) {
				return nil, errUnknownIndex
			}
			name, at = name[:len(name)-strip], at+n
		} else {
			name = name[:0]
		}
		end := bytes.IndexByte(index[at:], 0)
		if end < 0 {
			return nil, errUnknownIndex
		}
		name = append(name, index[at:at+end]...)
		at += end + 1
		if version < 4 {
			at = begin + (at-1-begin+8)/8*8
		}
		if string(name) == path && index[flags]&0x30 == 0 { // A nonzero stage is one side of a conflict.
			return &indexEntry{
				stat: index[begin : begin+indexStatBytes], blob: index[begin+indexStatBytes : flags],
			}, nil
		}
	}
	return nil, nil
}

// isValidMode reports whether mode is valid in an index: a file, a link, a submodule or a sparse directory.
func isValidMode(mode uint32) bool {
	switch mode >> 12 {
	case 0o10, 0o12, 0o16, 0o4:
		return mode < 1<<16
	}
	return false
}

// readStripLength decodes how many bytes a version 4 entry strips from the previous path. n is the length of the
// encoding, or 0 if it is invalid.
func readStripLength(b []byte) (strip, n int) {
	for n < len(b) && n < 5 {
		c := b[n]
		n++
		strip = strip<<7 | int(c&0x7f)
		if c&0x80 == 0 {
			return strip, n
		}
		strip++
	}
	return 0, 0
}

// matchesStat reports whether the file's stat data still match the entry, so that it hasn't been written since git saw
// it.
func (e *indexEntry) matchesStat(path string, info os.FileInfo) bool {
	if info.Size() == 0 {
		return false
	}
	word := func(at int) uint32 { return binary.BigEndian.Uint32(e.stat[at:]) }
	// Git for Windows records no inode.
	sameFile := runtime.GOOS == "windows" || word(20) == uint32(platform.Identify(path, info).Inode)
	return word(8) == uint32(info.ModTime().Unix()) && word(12) == uint32(info.ModTime().Nanosecond()) &&
		sameFile && word(36) == uint32(info.Size())
}
