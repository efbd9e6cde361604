package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// FlushInput discards unread terminal input.
func FlushInput(terminal *os.File) error {
	return unix.IoctlSetInt(int(terminal.Fd()), unix.TCFLSH, unix.TCIFLUSH)
}
