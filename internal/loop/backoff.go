package loop

import "time"

// Backoff schedules retries with a delay that doubles each time. It is not safe for concurrent use.
type Backoff struct {
	timer   *time.Timer
	retries int // scheduled since the last Reset
	fails   int
}

// The first and the longest delay.
const (
	firstRetry   = 5 * time.Second
	longestRetry = 5 * time.Minute
)

// NewBackoff returns a backoff with no retry scheduled.
func NewBackoff() *Backoff {
	b := &Backoff{timer: time.NewTimer(time.Hour)}
	b.timer.Stop()
	return b
}

// Reset cancels the scheduled retry and returns to the shortest delay.
func (b *Backoff) Reset() {
	b.timer.Stop()
	b.retries, b.fails = 0, 0
}

// MarkFailed notes that an attempt has failed, without scheduling a retry yet.
func (b *Backoff) MarkFailed() { b.fails++ }

// HasFailed reports whether MarkFailed was called since the last Schedule or Reset.
func (b *Backoff) HasFailed() bool { return b.fails > 0 }

// Schedule schedules the next retry and returns its delay.
func (b *Backoff) Schedule() time.Duration {
	b.retries++
	wait := Delay(b.retries, firstRetry, longestRetry)
	b.timer.Reset(wait)
	b.fails = 0
	return wait
}

// Due delivers the time when a scheduled retry is due.
func (b *Backoff) Due() <-chan time.Time { return b.timer.C }
