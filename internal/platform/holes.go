//go:build linux || darwin

package platform

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// NextData returns the first range at or after an offset that may be no hole, in a file of that size. It is empty, at
// size, if only holes are left. The file's position is undefined afterwards.
func NextData(f *os.File, offset, size int64) (begin, end int64) {
	begin, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) || err == nil && begin >= size {
		return size, size
	}
	if err == nil {
		end, err = f.Seek(begin, unix.SEEK_HOLE)
	}
	if err != nil || begin < offset || end <= begin { // Its file system doesn't tell.
		return offset, size
	}
	return begin, min(end, size)
}
