package specdir

import (
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/platform"
)

// newTestMonitor returns a monitor that allows moreMiB beyond what the process has.
func newTestMonitor(t *testing.T, moreMiB int, background *Background) *monitor {
	debug.FreeOSMemory()
	m := &monitor{
		background: background, memory: tuning.NewMemoryMeter(), began: platform.CPUTime(), restoreGC: func() {},
	}
	m.limits = Limits{MemoryMiB: int(m.memory.Used()>>20) + moreMiB, CPUSeconds: 60}
	t.Cleanup(func() { m.restoreGC() })
	return m
}

func TestBackgroundMemoryRefusesNoEvaluation(t *testing.T) {
	var held []byte
	m := newTestMonitor(t, 48, &Background{Bytes: 192 << 20, Stop: func() time.Duration { held = nil; return 0 }})
	held = make([]byte, 96<<20)
	if limit := m.check(); limit != "" || held == nil {
		t.Fatalf("within its estimate, the work was stopped or exceeded %q", limit)
	}
	held = make([]byte, 384<<20)
	if limit := m.check() + m.check(); limit != "" || held != nil {
		t.Fatalf("beyond its estimate, the work went on or exceeded %q", limit)
	}
	own := make([]byte, 96<<20)
	if m.check() == "" {
		t.Error("the evaluation has inherited the memory of the work")
	}
	runtime.KeepAlive(own)
}

func TestBackgroundTimeRefusesNoEvaluation(t *testing.T) {
	m := newTestMonitor(t, 1024, &Background{Stop: func() time.Duration { return 30 * time.Second }})
	m.began -= 70 * time.Second
	if limit := m.check() + m.check(); limit != "" {
		t.Fatalf("40 s have exceeded %s", limit)
	}
	m.began -= 30 * time.Second
	if m.check() != "60 s of processor time" {
		t.Error("70 s are allowed")
	}
}
