package specdir

import (
	"os"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/platform"
)

// Limits bound the resources for evaluating a folder.
type Limits struct {
	MemoryMiB  int `json:"memory_mib"`
	CPUSeconds int `json:"cpu_seconds"`
	ResultMiB  int `json:"-"` // the size of the child's result; 0 means half of MemoryMiB
}

// DefaultLimits suffice for a hundred thousand instances.
var DefaultLimits = Limits{MemoryMiB: 2048, CPUSeconds: 60}

// wallTime limits the elapsed time. The CPU limit alone would not catch a hanging file system; the margin is for a busy
// machine.
func (l Limits) wallTime() time.Duration { return time.Duration(2*l.CPUSeconds+30) * time.Second }

// resultBytes limits the child's result. An encoded spec is smaller than the memory it was evaluated in.
func (l Limits) resultBytes() int64 {
	if l.ResultMiB > 0 {
		return int64(l.ResultMiB) << 20
	}
	return int64(l.MemoryMiB) << 20 / 2
}

// The exit codes of a child that has exceeded a limit.
const (
	exitMemory = 97
	exitCPU    = 98
)

// impose limits this process permanently. The process monitors itself; slightly wider kernel limits back that up,
// because it runs untrusted expressions.
func (l Limits) impose() error {
	memory := uint64(l.MemoryMiB) << 20
	tuning.ForChild(int64(memory))
	go exitOnExcess(memory, l.cpuTime())
	return platform.Confine(memory+memory/4+64<<20, l.cpuTime()+2*time.Second)
}

func (l Limits) cpuTime() time.Duration { return time.Duration(l.CPUSeconds) * time.Second }

// pollInterval is the time between two checks of the limits. The heap grows by a few tens of MiB at most in that time.
const pollInterval = 5 * time.Millisecond

// exitOnExcess exits with exitMemory or exitCPU as soon as the process exceeds the corresponding limit.
func exitOnExcess(memory uint64, cpu time.Duration) {
	meter := tuning.NewMemoryMeter()
	for range time.Tick(pollInterval) {
		switch {
		case meter.Used() > memory:
			os.Exit(exitMemory)
		case platform.CPUTime() > cpu:
			os.Exit(exitCPU)
		}
	}
}
