//go:build unix

package platform

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime is the processor time that this process has used so far.
func CPUTime() time.Duration {
	var used unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &used); err != nil {
		return 0
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// AddressSpaceLimited reports whether ulimit -v is set.
func AddressSpaceLimited() bool {
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil && limit.Cur != unix.RLIM_INFINITY
}

// Terminate asks a process to end.
func Terminate(p *os.Process) error { return p.Signal(unix.SIGTERM) }

// Killed reports whether the kernel killed a process for exceeding the CPU limit of Confine, or for lack of memory.
func Killed(state *os.ProcessState) bool {
	status, ok := state.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == unix.SIGKILL
}

// limitTimeAndFiles bounds the processor time of this process, and lets it leave no core dump.
func limitTimeAndFiles(cpu time.Duration) error {
	return errors.Join(lowerLimit(unix.RLIMIT_CORE, 0), lowerLimit(unix.RLIMIT_CPU, uint64(cpu/time.Second)))
}

// ForbidWrites keeps this process and its children from writing to files, where the system can do that.
func ForbidWrites() error { return lowerLimit(unix.RLIMIT_FSIZE, 0) }

// lowerLimit lowers a limit permanently. A hard limit that is already lower stays, since only root may raise it.
func lowerLimit(resource int, to uint64) error {
	var limit unix.Rlimit
	err := unix.Getrlimit(resource, &limit)
	if err == nil {
		to = min(to, limit.Max)
		err = unix.Setrlimit(resource, &unix.Rlimit{Cur: to, Max: to})
	}
	if err != nil {
		return fmt.Errorf("setrlimit %d: %w", resource, err)
	}
	return nil
}

// Shell returns a command that has the system's shell run a line. An outer shell keeps a file open, and so its lock,
// until the line has ended, even if this process ends first. Daemons that the line starts don't inherit it.
func Shell(line string, held *os.File) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-c", `trap : HUP INT TERM; /bin/sh -c "$1" 3>&-; exit $?`, "sh", line)
	cmd.ExtraFiles = []*os.File{held}
	return cmd
}

// IgnoreInterrupt keeps Ctrl-C from ending a command, so that this process can finish the work that depends on it. The
// command keeps the terminal, on which a jump host may ask for a password.
func IgnoreInterrupt(cmd *exec.Cmd) {
	if cmd.Err == nil { // Only a shell can pass on an ignored signal without this process ignoring it too.
		cmd.Args = append([]string{"sh", "-c", `trap '' INT; exec "$0" "$@"`, cmd.Path}, cmd.Args[1:]...)
		cmd.Path = "/bin/sh"
	}
}

// KillWithChildren makes the end of a command's context kill the processes that it has started, too.
func KillWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
}
