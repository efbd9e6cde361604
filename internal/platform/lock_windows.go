package platform

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

const (
	lockExclusive = windows.LOCKFILE_EXCLUSIVE_LOCK
	lockShared    = 0
)

// lockedByte lies far beyond the end of any file, because Windows forbids other processes to read a locked range.
func lockedByte() *windows.Overlapped { return &windows.Overlapped{OffsetHigh: 1 << 30} }

func tryLock(f *os.File, how uint32) error {
	err := windows.LockFileEx(handle(f), how|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, lockedByte())
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// Unlock releases the lock on a file.
func Unlock(f *os.File) error { return windows.UnlockFileEx(handle(f), 0, 1, 0, lockedByte()) }
