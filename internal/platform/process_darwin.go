package platform

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// TotalMemory returns the bytes of memory that the machine has.
func TotalMemory() (uint64, error) { return unix.SysctlUint64("hw.memsize") }

// Confine restricts a child of Self: it leaves no core dump, and ends with its parent. macOS has no
// memory limit that suits Go, and only signals an exceeded CPU limit, so the caller must monitor both.
func Confine(_ uint64, cpu time.Duration) error {
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			if os.Getppid() == 1 { // launchd adopts every orphan.
				os.Exit(1)
			}
		}
	}()
	return limitTimeAndFiles(cpu)
}
