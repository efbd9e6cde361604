package watch

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// hasWriter asks for a lease on a file, which the kernel gives nobody while it is open for writing, and gives it back
// at once. Where there are no leases, as on network file systems, nobody can know.
func hasWriter(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return errors.Is(err, unix.EAGAIN)
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // closing it does the same
	return false
}
