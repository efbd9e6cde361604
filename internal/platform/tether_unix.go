//go:build unix

package platform

import (
	"os/exec"
	"syscall"
)

// RunTethered runs a command of exec.CommandContext. It and its children are killed when it ends, when its context
// ends, and when this process dies.
//
// They join the process group of a shell, which kills the group when its input is closed. Pdeathsig would spare the
// children, and only Linux has it.
func RunTethered(cmd *exec.Cmd) error {
	guard := exec.Command("/bin/sh", "-c", "read line; kill -s KILL 0")
	guard.Env, guard.SysProcAttr = []string{}, &syscall.SysProcAttr{Setpgid: true}
	tether, err := guard.StdinPipe()
	if err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}
	group := guard.Process.Pid // It can't be reused before the guard is waited for.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: group}
	cmd.Cancel = func() error {
		_ = syscall.Kill(-group, syscall.SIGKILL)
		return nil
	}
	defer func() { _, _, _ = cmd.Cancel(), tether.Close(), guard.Wait() }()
	return cmd.Run()
}
