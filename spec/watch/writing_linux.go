package watch

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// hasWriter reports whether a file is open for writing. It briefly takes a read lease, which the kernel refuses in that
// case. On file systems without leases, such as network file systems, it returns false.
func hasWriter(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return errors.Is(err, unix.EAGAIN)
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // Closing the file releases the lease too.
	return false
}
