//go:build linux

package labtest

import (
	"io"
	"os"
	"strings"
	"syscall"
)

// Type writes a line to a domain's serial port, and the lab's guest runs it in a shell. The output appears in the
// serial log. The port stays open until the test ends, and until then other readers, such as virsh console, miss part
// of the output.
func (l *Lab) Type(host, domain, line string) {
	l.t.Helper()
	pty := strings.TrimSpace(l.Virsh(host, "ttyconsole", domain))
	file, err := os.OpenFile(pty, os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		l.t.Fatalf("serial port of %s on %s: %v", domain, host, err)
	}
	// QEMU checks only once a second whether the port is open, so closing it now would lose the line. While the port is
	// open it must be drained, or the guest's output blocks.
	l.t.Cleanup(func() { file.Close() })
	go func() { _, _ = io.Copy(io.Discard, file) }()
	if _, err := file.WriteString(line + "\n"); err != nil {
		l.t.Fatalf("serial port of %s on %s: %v", domain, host, err)
	}
}
