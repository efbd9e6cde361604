//go:build unix

package platform

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const (
	lockExclusive = unix.LOCK_EX
	lockShared    = unix.LOCK_SH
)

func tryLock(f *os.File, how int) error {
	err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EINTR) {
		return ErrLocked
	}
	return err
}

// Unlock releases the lock on a file.
func Unlock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_UN) }
