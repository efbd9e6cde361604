package api

import (
	"sync"
	"time"
)

// Uploads that come as fast as they can be decrypted leave heartbeats neither a processor nor the network.
const (
	uploadRate  = 64 << 20 // bytes a second, of all large uploads to one member together
	unthrottled = 1 << 20  // bytes at the beginning of each upload, which is all of most
)

// throttle spaces out the pieces of large uploads. It is safe for concurrent use.
type throttle struct {
	mu   sync.Mutex
	next time.Time // when all that was received so far is paid for
}

// pause returns how long an upload has to rest that has just received so many bytes.
func (t *throttle) pause(now time.Time, bytes int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if earliest := now.Add(-2 * time.Millisecond); t.next.Before(earliest) { // timers are late by about that much
		t.next = earliest
	}
	t.next = t.next.Add(time.Duration(bytes) * time.Second / uploadRate)
	return max(0, t.next.Sub(now))
}
