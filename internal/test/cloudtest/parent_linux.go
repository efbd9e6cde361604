package cloudtest

import (
	"os/exec"
	"syscall"
)

// endWithParent has the kernel end a process when the test is killed.
func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
