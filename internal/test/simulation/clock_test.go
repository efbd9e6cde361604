package simulation

import (
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// readClock returns the time that a member gives its entries of the record.
func (m *member) readClock() time.Time {
	return tooltest.SteppedTime(time.Now(), time.Duration(m.clockOffset.Load()))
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
