//go:build unix

package dial

import (
	"io"
	"os/exec"
	"syscall"
	"testing"
)

// Ctrl-C goes to the whole process group, and the operations that then may finish need their connections.
func TestSSHOutlastsCtrlC(t *testing.T) {
	conn, err := startProcess(exec.Command("cat"), func(string, error) error { return io.EOF })
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, when := range []string{"before", "after"} {
		echo := make([]byte, len(when))
		_, _ = io.WriteString(conn, when) // The read fails too.
		if _, err := io.ReadFull(conn, echo); err != nil {
			t.Fatalf("%s the signal: %v", when, err)
		}
		if err := conn.process.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
}
