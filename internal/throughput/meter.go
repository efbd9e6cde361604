// Package throughput derives the rate of a copy and its time left from reports of its bytes.
package throughput

import "time"

// Window is the period over which a Meter averages. It looks back on one to two of them.
const Window = 15 * time.Second

// Sample is the state of a copy at one instant.
type Sample struct {
	At              time.Time
	Done, Remaining int64 // bytes; Remaining is 0 if it isn't known
	DirtyRate       int64 // bytes/s that are known to need copying again
}

// Meter follows one copy. The zero value is ready for use.
type Meter struct{ older, newer, last Sample }

// Add returns the recent rate in bytes/s and the time left. Each is 0 if it isn't known. A copy that doesn't gain on
// its guest's writes has no time left.
func (m *Meter) Add(s Sample) (rate int64, left time.Duration) {
	switch {
	case m.last.At.IsZero(), s.Done < m.last.Done: // The copy begins, or begins again.
		m.older, m.newer = s, s
	case m.last.Done == 0 && s.Remaining > m.last.Remaining: // Its length has become known.
		m.older, m.newer = s, s
	case s.At.Sub(m.newer.At) >= Window:
		m.older, m.newer = m.newer, s
	}
	m.last = s
	seconds := s.At.Sub(m.older.At).Seconds()
	if seconds <= 0 {
		return 0, 0
	}
	rate = int64(float64(s.Done-m.older.Done) / seconds)
	// The remaining bytes can fall faster than the rate, because empty pages aren't sent.
	gain := float64(m.older.Remaining-s.Remaining) / seconds
	if s.DirtyRate > 0 { // They jump with each pass through the memory.
		gain = float64(rate - s.DirtyRate)
	}
	const year = 365 * 24 * 3600
	if s.Remaining <= 0 || float64(s.Remaining) > gain*year {
		return rate, 0
	}
	return rate, time.Duration(max(1, float64(s.Remaining)/gain+0.5)) * time.Second
}
