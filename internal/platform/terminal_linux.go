package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// FlushInput throws away what was typed at a terminal and not read yet.
func FlushInput(terminal *os.File) error {
	return unix.IoctlSetInt(int(terminal.Fd()), unix.TCFLSH, unix.TCIFLUSH)
}
