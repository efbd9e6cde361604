package platform

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// kernel32 has the few functions that package windows lacks.
var kernel32 = windows.NewLazySystemDLL("kernel32.dll")

// tick is the unit in which Windows counts time.
const tick = 100 * time.Nanosecond

// TotalMemory returns the bytes of memory that the machine has.
func TotalMemory() (uint64, error) {
	var status struct { // MEMORYSTATUSEX
		length, _ uint32
		total     uint64
		_         [6]uint64
	}
	status.length = uint32(unsafe.Sizeof(status))
	if ok, _, err := kernel32.NewProc("GlobalMemoryStatusEx").Call(uintptr(unsafe.Pointer(&status))); ok == 0 {
		return 0, err
	}
	return status.total, nil
}

// CPUTime is the processor time that this process has used so far.
func CPUTime() time.Duration {
	var created, ended, kernel, user windows.Filetime
	if windows.GetProcessTimes(windows.CurrentProcess(), &created, &ended, &kernel, &user) != nil {
		return 0
	}
	ticks := func(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
	return time.Duration(ticks(kernel)+ticks(user)) * tick
}

// AddressSpaceLimited reports false, because Windows has no ulimit -v.
func AddressSpaceLimited() bool { return false }

// Terminate kills a process, because Windows cannot ask a single process to end.
func Terminate(p *os.Process) error { return p.Kill() }

// Killed reports whether the kernel killed a process for exceeding the CPU limit of Confine.
func Killed(state *os.ProcessState) bool {
	code := uint32(state.ExitCode())
	return code == uint32(windows.ERROR_NOT_ENOUGH_QUOTA) || code == uint32(windows.STATUS_QUOTA_EXCEEDED)
}

// Confine restricts a child of Self to the given bytes of memory and CPU time. The child leaves no crash report, and
// ends with its parent.
func Confine(memory uint64, cpu time.Duration) error {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return fmt.Errorf("create job: %w", err)
	}
	defer windows.CloseHandle(job) // A job lasts as long as a process is in it.
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{ProcessMemoryLimit: uintptr(memory)}
	limits.BasicLimitInformation.PerProcessUserTimeLimit = int64(cpu / tick)
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_PROCESS_MEMORY |
		windows.JOB_OBJECT_LIMIT_PROCESS_TIME | windows.JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION
	var pin runtime.Pinner // The limits are passed as a number, so they must not move.
	pin.Pin(&limits)
	defer pin.Unpin()
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err == nil {
		err = windows.AssignProcessToJobObject(job, windows.CurrentProcess())
	}
	if err != nil {
		return fmt.Errorf("limit job: %w", err)
	}
	return endWithParent()
}

// ForbidWrites does nothing, because Windows has no such limit.
func ForbidWrites() error { return nil }

func endWithParent() error {
	parent, err := windows.OpenProcess(windows.SYNCHRONIZE, false, uint32(os.Getppid()))
	if err != nil {
		return fmt.Errorf("parent process: %w", err)
	}
	go func() {
		_, _ = windows.WaitForSingleObject(parent, windows.INFINITE)
		os.Exit(1)
	}()
	return nil
}

// Shell returns a command that has the system's shell run a line. cmd.exe doesn't read Go's quoting of arguments.
// Windows hands no lock to a child.
func Shell(line string, _ *os.File) *exec.Cmd {
	cmd := exec.Command("cmd.exe")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /d /s /c "` + line + `"`}
	return cmd
}

// IgnoreInterrupt keeps Ctrl-C from ending a command, so that this process can finish the work that depends on it.
func IgnoreInterrupt(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// KillWithChildren does nothing on Windows, where the end of a command's context kills only its own process.
func KillWithChildren(*exec.Cmd) {}
