package simulation

import (
	"testing"
	"time"
	"unsafe"
)

// processStart has a monotonic reading, which no time from within a bubble has.
var processStart = time.Now()

// steppedTime returns what time.Now gives on a machine whose wall clock is off: the monotonic reading stays true.
// Package time has no way to make that, so this edits the second word of a Time. TestSteppedTime pins its meaning.
func steppedTime(now time.Time, offset time.Duration) time.Time {
	t := processStart.Add(now.Round(0).Add(offset).Sub(processStart))
	(*[2]int64)(unsafe.Pointer(&t))[1] -= int64(offset)
	return t
}

func TestSteppedTime(t *testing.T) {
	now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	before, after := steppedTime(now, 0), steppedTime(now.Add(time.Second), -time.Hour)
	if !before.Equal(now) || after.Sub(before) != time.Second || after.Round(0).Sub(now) != time.Second-time.Hour {
		t.Errorf("%s is followed by %s", before, after)
	}
}

// readClock returns the time that a member gives its entries of the record.
func (m *member) readClock() time.Time {
	return steppedTime(time.Now(), time.Duration(m.clockOffset.Load()))
}

// injectClockJump sometimes sets the leader's clock forward or back, for up to two minutes. The leader then hands over,
// unless the others' clocks jump too, as with a faulty source of time.
func (s *simulation) injectClockJump() {
	m, lasts := s.leader(), s.randomDuration(10*time.Second, 2*time.Minute)
	offset := pick(s, []time.Duration{-48 * time.Hour, -time.Hour, time.Hour, 48 * time.Hour})
	if !s.hasClockJumps || m == nil || s.random.IntN(100) > 0 {
		return
	}
	s.count(clockJumps)
	areAllOff := s.random.IntN(3) > 0
	for _, other := range s.members {
		if other == m || areAllOff {
			s.log("the clock of %s is off by %s for %s", other.id, offset, lasts)
			other.clockOffset.Store(int64(offset))
			s.schedule(lasts, func() { other.clockOffset.Store(0) })
		}
	}
}
