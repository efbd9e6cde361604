package platform

import (
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// PathOf returns where an open file is by now.
func PathOf(f *os.File) (string, error) {
	path := new([unix.PathMax]byte)
	var pin runtime.Pinner // The buffer is passed as a number, so it must not move.
	pin.Pin(path)
	defer pin.Unpin()
	_, err := unix.FcntlInt(f.Fd(), unix.F_GETPATH, int(uintptr(unsafe.Pointer(path))))
	return unix.ByteSliceToString(path[:]), err
}

// Replaceable reports whether a new file could take the place of this one without a loss. That is never sure here:
// macOS doesn't list access lists among the extended attributes.
func Replaceable(string) bool { return false }
