package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetHostTimeouts reads NOVAPLAN_HOST_TIMEOUTS, and then the value of -host-timeouts.
func (c *Context) SetHostTimeouts(flag string) error {
	const variable = "NOVAPLAN_HOST_TIMEOUTS"
	c.HasTimeoutsFlag = flag != ""
	for _, source := range []struct{ name, list string }{{variable, c.Getenv(variable)}, {"-host-timeouts", flag}} {
		for item := range strings.FieldsSeq(strings.ReplaceAll(source.list, ",", " ")) {
			stage, duration, ok := strings.Cut(item, "=")
			if !ok {
				return fmt.Errorf("%s: %q: want a list such as connect=1m,read=2m,measure=10m", source.name, item)
			}
			if err := c.HostTimeouts.Set(stage, duration); err != nil {
				return fmt.Errorf("%s: %w", source.name, err)
			}
		}
	}
	return nil
}

const (
	firstWaitNote    = 5 * time.Second
	waitNoteInterval = 10 * time.Second
	maxWaitsNamed    = 3
)

// Waits reports what a command is still waiting for, in one line at a time.
type Waits struct {
	Notef func(format string, args ...any)

	mu    sync.Mutex
	open  []*wait // oldest first
	timer *time.Timer
}

type wait struct {
	what  string
	since time.Time
}

var stageWords = map[hypervisor.Stage]string{
	hypervisor.Connecting: "connecting to ", hypervisor.Reading: "reading ",
	hypervisor.Measuring: "measuring the pools of ",
}

// BeginStage is Begin for a host.
func (w *Waits) BeginStage(host string, stage hypervisor.Stage) (done func()) {
	return w.Begin(stageWords[stage] + host)
}

// Begin adds a wait, such as "reading kvm1", until done is called.
func (w *Waits) Begin(what string) (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	added := &wait{what, time.Now()}
	w.open = append(w.open, added)
	if len(w.open) == 1 {
		w.timer = time.AfterFunc(firstWaitNote, w.report)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.open = slices.DeleteFunc(w.open, func(o *wait) bool { return o == added })
		if len(w.open) == 0 {
			w.timer.Stop()
		}
	}
}

func (w *Waits) report() {
	w.mu.Lock()
	defer w.mu.Unlock()
	var parts []string
	for i, o := range w.open {
		if i == maxWaitsNamed {
			parts = append(parts, fmt.Sprintf("and waiting for %d more", len(w.open)-i))
			break
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", o.what, time.Since(o.since).Round(time.Second)))
	}
	if len(parts) > 0 {
		w.Notef("Still %s...", strings.Join(parts, ", "))
		w.timer.Reset(waitNoteInterval)
	}
}

// NewWaits returns Waits that report to Err.
func (c *Context) NewWaits() *Waits { return &Waits{Notef: c.Notef} }
