//go:build unix

package platform

import (
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Hangup is the signal for a closed terminal.
const Hangup = syscall.SIGHUP

// EnableEscapes makes a terminal obey escape sequences until restore is called. Here they always do.
func EnableEscapes(*os.File) (restore func()) { return func() {} }

// Keys reads every key that is typed at a terminal in raw mode.
func Keys(terminal *os.File) io.Reader { return terminal }

// InForeground reports whether this process can read a terminal without being stopped for it.
func InForeground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group == unix.Getpgrp()
}

// Readable reports whether a pipe or a file can be read without waiting.
func Readable(f *os.File) bool {
	ready := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLIN}}
	n, err := unix.Poll(ready, 0)
	return err == nil && n > 0 && ready[0].Revents&unix.POLLIN != 0
}
