package platform

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// SyncData makes a file's content durable, with the metadata needed to read it, but not its timestamps.
func SyncData(f SyncFile) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) {
		for failed = unix.EINTR; errors.Is(failed, unix.EINTR); {
			failed = unix.Fdatasync(int(fd))
		}
	})
	if err != nil {
		return err
	}
	return os.NewSyscallError("fdatasync", failed)
}
