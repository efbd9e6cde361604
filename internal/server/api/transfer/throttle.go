package transfer

import (
	"sync"
	"time"
)

// Large uploads are rate-limited. At full speed they would leave neither processor nor network for raft's heartbeats.
const (
	uploadRate  = 64 << 20 // bytes per second, for all large uploads to one member together
	unthrottled = 1 << 20  // bytes at the start of each upload that aren't limited; most uploads are smaller
)

// Throttle limits the combined rate of large uploads. The zero value is ready for use, and it is safe for concurrent
// use.
type Throttle struct {
	mu   sync.Mutex
	next time.Time // when the bytes received so far would have arrived at uploadRate
}

// pause returns how long an upload must sleep after receiving the given number of bytes.
func (t *Throttle) pause(now time.Time, bytes int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := now.Add(-2 * time.Millisecond); t.next.Before(earliest) { // timers are late by about that much
		t.next = earliest
	}
	t.next = t.next.Add(time.Duration(bytes) * time.Second / uploadRate)
	return max(0, t.next.Sub(now))
}
