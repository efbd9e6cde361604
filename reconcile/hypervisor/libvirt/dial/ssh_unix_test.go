//go:build unix

package dial

import (
	"io"
	"os/exec"
	"syscall"
	"testing"
)

// Ctrl-C goes to the whole process group, and the operations that then may finish need their connections.
func TestSSHIsOutsideOurProcessGroup(t *testing.T) {
	conn, err := startProcess(exec.Command("cat"), func(string, error) error { return io.EOF })
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if group, err := syscall.Getpgid(conn.process.Process.Pid); err != nil || group == syscall.Getpgrp() {
		t.Errorf("its group is %d, and ours %d: %v", group, syscall.Getpgrp(), err)
	}
}
