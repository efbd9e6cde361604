package platform

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Hangup is the signal for a closed terminal. Go also sends it for a logoff or shutdown.
const Hangup = syscall.SIGTERM

// EnableEscapes makes a terminal obey escape sequences until restore is called. Other files are left alone.
func EnableEscapes(f *os.File) (restore func()) {
	const escapes = windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	var mode uint32
	if windows.GetConsoleMode(handle(f), &mode) != nil || windows.SetConsoleMode(handle(f), mode|escapes) != nil {
		return func() {}
	}
	return func() { _ = windows.SetConsoleMode(handle(f), mode) }
}

// Keys reads every key that is typed at a terminal in raw mode.
func Keys(terminal *os.File) io.Reader { return keys{terminal} }

type keys struct{ terminal *os.File }

// Read gives back Ctrl-Z, which Go takes for the end of the input even in raw mode.
func (k keys) Read(p []byte) (int, error) {
	n, err := k.terminal.Read(p)
	if errors.Is(err, io.EOF) {
		return copy(p, "\x1a"), nil
	}
	return n, err
}

// InForeground reports true, because Windows never stops a process for reading its terminal.
func InForeground(*os.File) bool { return true }

// FlushInput discards unread terminal input.
func FlushInput(terminal *os.File) error { return windows.FlushConsoleInputBuffer(handle(terminal)) }

// Readable reports whether a pipe or a file can be read without waiting.
func Readable(f *os.File) bool {
	if kind, _ := windows.GetFileType(handle(f)); kind != windows.FILE_TYPE_PIPE {
		return kind == windows.FILE_TYPE_DISK
	}
	var waiting uint32
	ok, _, _ := kernel32.NewProc("PeekNamedPipe").Call(f.Fd(), 0, 0, 0, uintptr(unsafe.Pointer(&waiting)), 0)
	return ok != 0 && waiting > 0
}
