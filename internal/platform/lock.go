package platform

import (
	"errors"
	"os"
)

// ErrLocked says that somebody else holds the lock of a file.
var ErrLocked = errors.New("the file is locked")

// TryLock takes the lock of a file for the caller alone, or returns ErrLocked. The lock keeps nobody from reading or
// writing, and ends when the file is closed or the process ends.
func TryLock(f *os.File) error { return tryLock(f, lockExclusive) }

// TryLockShared is TryLock for a lock that several may hold at once.
func TryLockShared(f *os.File) error { return tryLock(f, lockShared) }
