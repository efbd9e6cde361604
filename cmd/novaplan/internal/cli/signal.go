package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/novaplan/novaplan/internal/platform"
)

// NotifyInterrupts delivers Ctrl-C, SIGTERM and SIGHUP until stop is called; SIGHUP is left out if it is ignored, as
// under nohup. From this call on, a closed terminal or pipe no longer kills the process: writes fail and the work
// continues.
func NotifyInterrupts() (signals <-chan os.Signal, stop func()) {
	ended := make(chan os.Signal, 3)
	signal.Notify(ended, append(hangupSignals(), os.Interrupt, syscall.SIGTERM)...)
	// This registration is permanent, because the summary is printed after stop.
	signal.Notify(make(chan os.Signal, 1), append(hangupSignals(), syscall.SIGPIPE)...)
	return ended, func() { signal.Stop(ended) }
}

// WithHangup returns a context that is cancelled when the terminal is closed.
func WithHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if wanted := hangupSignals(); len(wanted) > 0 {
		return signal.NotifyContext(ctx, wanted...)
	}
	return context.WithCancel(ctx)
}

// hangupSignals returns the hangup signal, unless the process ignores it.
func hangupSignals() []os.Signal {
	if signal.Ignored(platform.Hangup) {
		return nil
	}
	return []os.Signal{platform.Hangup}
}

// Interrupts counts requests to stop. After the first, a command finishes running operations; after the second, it
// aborts them; after the third, it exits.
type Interrupts int

// Add counts a signal and reports whether the count changed. A hangup only counts as the first request, because both
// the kernel and the shell send one.
func (n *Interrupts) Add(s os.Signal) bool {
	if s == platform.Hangup && *n > 0 {
		return false
	}
	*n++
	return true
}
