package platform

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TotalMemory returns the bytes of memory that the machine has.
func TotalMemory() (uint64, error) {
	var machine unix.Sysinfo_t
	err := unix.Sysinfo(&machine)
	return uint64(machine.Totalram) * uint64(machine.Unit), err
}

// Self returns a command that runs this very program, even after an upgrade has replaced its file.
func Self(ctx context.Context, args ...string) *exec.Cmd {
	child := exec.CommandContext(ctx, "/proc/self/exe", args...)
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return child
}

// Confine restricts a child of Self to the given additional bytes of memory and CPU time. The child leaves no core
// dump, and ends with its parent.
func Confine(memory uint64, cpu time.Duration) error {
	// Both are precautions that an old kernel may not know.
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	used, err := dataBytes()
	if err != nil {
		return err
	}
	// RLIMIT_AS wouldn't do: Go reserves much more address space than it uses.
	return errors.Join(lowerLimit(unix.RLIMIT_DATA, used+memory), limitTimeAndFiles(cpu))
}

// dataBytes returns the process's current usage of RLIMIT_DATA.
func dataBytes() (uint64, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(status, []byte("VmData:"))
	fields := bytes.Fields(rest)
	if len(fields) == 0 {
		return 0, fmt.Errorf("/proc/self/status has no VmData")
	}
	kib, err := strconv.ParseUint(string(fields[0]), 10, 64)
	return kib << 10, err
}
