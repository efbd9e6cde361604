package watch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"runtime"

	"github.com/novaplan/novaplan/internal/platform"
)

// indexEntry is what git's index says of one file: how it was when git wrote or read it last, and its blob.
type indexEntry struct {
	stat []byte // ctime, mtime, device, inode, mode, owner, group and size, four bytes each, times eight
	blob []byte // its id: 20 bytes, or 32 in a SHA-256 repository
}

const indexStat = 40

var errIndex = errors.New("not an index that is known here")

// findInIndex returns what an index says of a path, nil when it isn't there. It reads versions 2 to 4; see
// gitformat-index(5).
func findInIndex(index []byte, path string) (*indexEntry, error) {
	if len(index) < 12 || string(index[:4]) != "DIRC" {
		return nil, errIndex
	}
	// only the repository's configuration says which, but the wrong one makes no sense
	for _, id := range []int{20, 32} {
		if found, err := searchIndex(index, path, id); err == nil {
			return found, nil
		}
	}
	return nil, errIndex
}

func searchIndex(index []byte, path string, id int) (*indexEntry, error) {
	version, left := binary.BigEndian.Uint32(index[4:]), binary.BigEndian.Uint32(index[8:])
	name := []byte{}
	for at := 12; left > 0; left-- {
		begin, flags := at, at+indexStat+id
		if flags+4 > len(index) || !fileMode(binary.BigEndian.Uint32(index[at+24:])) {
			return nil, errIndex
		}
		at = flags + 2
		if version >= 3 && index[flags]&0x40 != 0 {
			at += 2
		}
		if version >= 4 {
			strip, n := stripped(index[at:])
			if n == 0 || strip > len(name) {
				return nil, errIndex
			}
			name, at = name[:len(name)-strip], at+n
		} else {
			name = name[:0]
		}
		end := bytes.IndexByte(index[at:], 0)
		if end < 0 {
			return nil, errIndex
		}
		name = append(name, index[at:at+end]...)
		at += end + 1
		if version < 4 {
			at = begin + (at-1-begin+8)/8*8
		}
		if string(name) == path && index[flags]&0x30 == 0 { // else it is one side of a conflict
			return &indexEntry{stat: index[begin : begin+indexStat], blob: index[begin+indexStat : flags]}, nil
		}
	}
	return nil, nil
}

// fileMode tells what can be in an index: a file, a link, a submodule, or a folder that isn't checked out.
func fileMode(mode uint32) bool {
	switch mode >> 12 {
	case 0o10, 0o12, 0o16, 0o4:
		return mode < 1<<16
	}
	return false
}

// stripped reads how much of the path before an entry of version 4 leaves out, and how many bytes say so; 0 when none
// do.
func stripped(b []byte) (strip, n int) {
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

// untouched reports whether a file is as git left it: nobody has written to it since.
func (e *indexEntry) untouched(path string, info os.FileInfo) bool {
	if info.Size() == 0 {
		return false
	}
	word := func(at int) uint32 { return binary.BigEndian.Uint32(e.stat[at:]) }
	// Git for Windows records no inode.
	sameFile := runtime.GOOS == "windows" || word(20) == uint32(platform.Identify(path, info).Inode)
	return word(8) == uint32(info.ModTime().Unix()) && word(12) == uint32(info.ModTime().Nanosecond()) &&
		sameFile && word(36) == uint32(info.Size())
}
