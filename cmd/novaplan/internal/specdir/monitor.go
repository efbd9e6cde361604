package specdir

import (
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/platform"
)

// Background is dispensable work beside an evaluation. Limits can only be measured for the whole process, so the work
// is stopped when one comes near, and only then can an evaluation be refused. Until then it may also use the memory
// that the work has not taken yet.
type Background struct {
	Bytes uint64 // the memory that it is expected to take
	// Stop ends the work and drops what it holds. It returns an estimate of the processor time that it has taken.
	Stop func() time.Duration
}

// monitor checks an evaluation in this process against its limits.
type monitor struct {
	limits     Limits
	background *Background // nil once it is stopped
	memory     tuning.MemoryMeter
	began      time.Duration // in processor time
	restoreGC  func()
}

// startMonitor calls end if the process exceeds the limits before stop is called.
func startMonitor(limits Limits, background *Background, end func(*Result)) (stop func()) {
	m := &monitor{limits: limits, background: background, memory: tuning.NewMemoryMeter(), began: platform.CPUTime()}
	m.restoreGC = tuning.StayBelow(int64(m.allowedBytes()))
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		look := time.NewTicker(pollInterval)
		defer look.Stop()
		for {
			select {
			case <-done:
				return
			case <-look.C:
			}
			if limit := m.check(); limit != "" {
				end(limitExceeded("Evaluating a folder is limited to " + limit + ", and this one goes beyond. " +
					"Look for lists, texts or\nfor expressions that are made of each other. " +
					"A folder that is as large as that takes -max-memory or -max-cpu."))
				return
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
		m.restoreGC()
	}
}

func (m *monitor) allowedBytes() uint64 {
	bytes := uint64(m.limits.MemoryMiB) << 20
	if m.background != nil {
		bytes += m.background.Bytes
	}
	return bytes
}

// check returns the limit that is exceeded, or "".
func (m *monitor) check() string {
	used, late := m.memory.Used(), platform.CPUTime()-m.began > m.limits.cpuTime()
	switch {
	case m.background != nil:
		if late || used > m.allowedBytes()/4*3 { // Above that, the collector would soon run without a pause.
			m.stopBackground()
		}
	case used > m.allowedBytes():
		return fmt.Sprintf("%d MiB of memory", m.limits.MemoryMiB)
	case late:
		return fmt.Sprintf("%d s of processor time", m.limits.CPUSeconds)
	}
	return ""
}

func (m *monitor) stopBackground() {
	m.began += m.background.Stop()
	m.background = nil
	m.restoreGC()
	m.restoreGC = tuning.StayBelow(int64(m.allowedBytes()))
	debug.FreeOSMemory()
}
