package loop

import "time"

// Backoff spaces the tries after something went wrong.
type Backoff struct {
	timer *time.Timer
	next  time.Duration
	fails int
}

// The first and the longest wait before something is tried again.
const (
	firstRetry   = 5 * time.Second
	longestRetry = 5 * time.Minute
)

func NewBackoff() *Backoff {
	b := &Backoff{timer: time.NewTimer(time.Hour), next: firstRetry}
	b.timer.Stop()
	return b
}

func (b *Backoff) Reset() {
	b.timer.Stop()
	b.next, b.fails = firstRetry, 0
}

func (b *Backoff) MarkFailed() { b.fails++ }

// HasFailed reports whether the last try failed, so that the next one has to wait.
func (b *Backoff) HasFailed() bool { return b.fails > 0 }

// Schedule sets the next try and returns when it is.
func (b *Backoff) Schedule() time.Duration {
	wait := b.next
	b.timer.Reset(wait)
	b.next = min(2*b.next, longestRetry)
	b.fails = 0
	return wait
}

// Due delivers the time when a scheduled retry is due.
func (b *Backoff) Due() <-chan time.Time { return b.timer.C }
