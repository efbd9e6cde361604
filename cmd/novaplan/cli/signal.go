package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
)

// NotifyInterrupts delivers what asks a command to end that has work under way: Ctrl-C, SIGTERM, and the end of its
// terminal (SIGHUP), unless whoever started it had that ignored, as nohup does. From then on neither a closed terminal
// nor a pipe that nobody reads ends the process by itself: the write fails, and the work goes on. Call stop when the
// work is over.
func NotifyInterrupts() (signals <-chan os.Signal, stop func()) {
	ended := make(chan os.Signal, 3)
	signal.Notify(ended, append(hangupSignals(), os.Interrupt, syscall.SIGTERM)...)
	// for good: what was done is still to be said
	signal.Notify(make(chan os.Signal, 1), append(hangupSignals(), syscall.SIGPIPE)...)
	return ended, func() { signal.Stop(ended) }
}

// WithHangup ends a context when the terminal is closed, as run does on other signals.
func WithHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if wanted := hangupSignals(); len(wanted) > 0 {
		return signal.NotifyContext(ctx, wanted...)
	}
	return context.WithCancel(ctx)
}

// hangupSignals is SIGHUP, or nothing where that is ignored.
func hangupSignals() []os.Signal {
	if signal.Ignored(platform.Hangup) {
		return nil
	}
	return []os.Signal{platform.Hangup}
}

// Interrupts counts how urgently a command is asked to end: the first time it finishes what runs, the second time it
// aborts that, the third time it leaves.
type Interrupts int

// Add takes in a signal and reports whether it says anything new. A closed terminal asks once, however often: the
// kernel and the shell each send a SIGHUP, and none of them is somebody's second thought.
func (p *Interrupts) Add(s os.Signal) bool {
	if s == platform.Hangup && *p > 0 {
		return false
	}
	*p++
	return true
}
