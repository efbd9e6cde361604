package specdir

import (
	"os"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/tuning"
	"github.com/novaplan/novaplan/internal/platform"
)

// Limits bound what the evaluation of a folder may cost.
type Limits struct {
	MemoryMiB  int `json:"memory_mib"`
	CPUSeconds int `json:"cpu_seconds"`
	ResultMiB  int `json:"-"` // of the document that comes back; 0: half of MemoryMiB
}

// DefaultLimits suffices for a hundred thousand instances.
var DefaultLimits = Limits{MemoryMiB: 2048, CPUSeconds: 60}

// wallTime is how long an evaluation may take in all: a file system that hangs uses no CPU, and a machine that is busy
// with other things gives little.
func (l Limits) wallTime() time.Duration { return time.Duration(2*l.CPUSeconds+30) * time.Second }

// resultBytes bounds the document: a spec is never larger than the memory that it was evaluated in.
func (l Limits) resultBytes() int64 {
	if l.ResultMiB > 0 {
		return int64(l.ResultMiB) << 20
	}
	return int64(l.MemoryMiB) << 20 / 2
}

// The exit codes of a child that used up what it had.
const (
	exitMemory = 97
	exitCPU    = 98
)

// impose limits this process, for good. It ends itself when it has used up its memory or its time; the kernel's
// limits are a little wider and are there because nothing that runs a stranger's expressions is its own judge.
func (l Limits) impose() error {
	memory := uint64(l.MemoryMiB) << 20
	tuning.ForChild(int64(memory))
	go exitOnExcess(memory, l.cpuTime())
	return platform.Confine(memory+memory/4+64<<20, l.cpuTime()+2*time.Second)
}

func (l Limits) cpuTime() time.Duration { return time.Duration(l.CPUSeconds) * time.Second }

// pollInterval is how often a child looks at how much it has: at most some ten MiB come between.
const pollInterval = 5 * time.Millisecond

// exitOnExcess ends the process, in a way that the parent recognises, when it has more memory or used more time than
// this.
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
