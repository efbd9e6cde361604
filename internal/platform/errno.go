package platform

import (
	"errors"
	"syscall"
)

// IsErrno is errors.Is for an error of the system, named as in POSIX. On Windows constants such as syscall.ECONNREFUSED
// compile, but no call ever returns them.
func IsErrno(err error, want syscall.Errno) bool {
	var got syscall.Errno
	return errors.Is(err, want) || errors.As(err, &got) && posixErrno(got) == want
}
