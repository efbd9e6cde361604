package platform

import (
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// PathOf returns the current path of an open file.
func PathOf(f *os.File) (string, error) {
	path := new([unix.PathMax]byte)
	var pin runtime.Pinner // The buffer is passed as a number, so it must not move.
	pin.Pin(path)
	defer pin.Unpin()
	_, err := unix.FcntlInt(f.Fd(), unix.F_GETPATH, int(uintptr(unsafe.Pointer(path))))
	return unix.ByteSliceToString(path[:]), err
}

// Replaceable reports whether a new file could replace this one without losing metadata. It is always false, because
// macOS does not list ACLs among the extended attributes.
func Replaceable(string) bool { return false }
