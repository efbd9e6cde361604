package platform

import (
	"errors"
	"os"
)

// ErrLocked means that the file is already locked.
var ErrLocked = errors.New("the file is locked")

// TryLock takes an exclusive advisory lock on a file, or returns ErrLocked. The lock is released when the file is
// closed or the process ends.
func TryLock(f *os.File) error { return tryLock(f, lockExclusive) }

// TryLockShared is like TryLock for a shared lock.
func TryLockShared(f *os.File) error { return tryLock(f, lockShared) }
