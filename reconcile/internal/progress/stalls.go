package progress

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
)

// A copy has stalled if no data has moved for stillLimit, or if what remains hasn't shrunk for outrunLimit. That only
// causes a warning.
const (
	stillLimit  = time.Minute
	outrunLimit = 10 * time.Minute
)

// stallWatch tells whether a copy gets nearer to its end.
type stallWatch struct {
	done, least   int64     // the bytes that were last done, and the fewest that have remained
	moved, gained time.Time // when each of them last changed; zero once the copy is complete
	warned        bool
}

func (s *stallWatch) note(p *planner.Progress) {
	switch {
	case p.Remaining == 0 && p.Total > 0:
		*s = stallWatch{}
	case s.moved.IsZero(), p.Done < s.done, s.done == 0 && p.Done > 0: // Only now is its length known.
		*s = stallWatch{done: p.Done, least: p.Remaining, moved: p.At, gained: p.At}
	case p.Done > s.done:
		// A live migration makes passes over the memory, and has limits of its own for those.
		if p.Remaining < s.least || p.Remaining == 0 || p.Operation.Kind == state.Live {
			s.least, s.gained, s.warned = p.Remaining, p.At, false
		}
		s.done, s.moved = p.Done, p.At
	}
}

// duration returns how long the copy has been stalled, or 0.
func (s *stallWatch) duration(now time.Time) time.Duration {
	if s.moved.IsZero() || now.Sub(s.moved) < stillLimit && now.Sub(s.gained) < outrunLimit {
		return 0
	}
	return now.Sub(s.gained).Truncate(time.Second)
}

// TakeStalls returns a warning for each copy that has stalled, unless an earlier call has returned one for that stall.
func (f *Feed) TakeStalls(now time.Time) (warnings []planner.Progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, t := range f.transfers {
		stalled := t.stall.duration(now)
		if stalled == 0 || t.stall.warned {
			continue
		}
		t.stall.warned = true
		cause := "no data moves, as when a pool is full or hangs"
		if now.Sub(t.stall.moved) < stillLimit {
			cause = "the guest writes as fast as its disk is copied"
		}
		warnings = append(warnings, planner.Progress{
			At: now, Operation: t.latest.Operation, Step: state.StepWarning,
			Message: fmt.Sprintf("stalled for %s: %s; %s withdraws it", stalled, cause, advise.Command("cancel %s", id)),
		})
	}
	return warnings
}
