package notify

import (
	"errors"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

// A critical item is seen within longestLook. It then waits for attention.CriticalDelay and for urgentPause, which
// overlap, because an urgent message takes the critical items along that aren't due yet. With recordTimeout and the
// courier's own lookInterval, that is less than the 30 seconds which the manual promises.
const (
	urgentPause       = 20 * time.Second // between two messages with urgent notices
	longestUrgentWait = time.Minute      // for a receiver that asks for a longer pause
	ordinaryPatience  = 5 * time.Second  // for an attempt without urgent notices, while one waits behind it
)

// The pause after ordinary notices doubles with each message, and halves with each halfLife that passes unused.
const (
	firstPause   = 5 * time.Second
	longestPause = 15 * time.Minute
	halfLife     = time.Minute
)

// pace says when a receiver may get its next message.
type pace struct {
	urgentAt, ordinaryAt time.Time
	retryAt              time.Time // of ordinary notices
	pause                time.Duration
	retry                *loop.Backoff
}

func (p *pace) allowsUrgent() bool { return !time.Now().Before(p.urgentAt) }

func (p *pace) allowsOrdinary() bool {
	return !time.Now().Before(p.ordinaryAt) && !time.Now().Before(p.retryAt)
}

func (p *pace) allows(m *Message) bool {
	return m.hasUrgent() && p.allowsUrgent() || m.hasOrdinary() && p.allowsOrdinary()
}

// noteSuccess follows an attempt that began at a time. Ordinary notices that only came along don't raise their pause.
func (p *pace) noteSuccess(m *Message, begun time.Time) {
	p.retry.Reset()
	p.retryAt = time.Time{}
	if m.hasUrgent() {
		p.urgentAt = begun.Add(urgentPause)
	}
	if unused := begun.Sub(p.ordinaryAt); m.hasOrdinary() && unused >= 0 {
		p.pause = min(max(2*p.pause>>(unused/halfLife), firstPause), longestPause)
		p.ordinaryAt = time.Now().Add(p.pause)
	}
}

// noteFailure follows an attempt that began at a time, and returns the wait for the next one.
func (p *pace) noteFailure(m *Message, begun time.Time, err error) time.Duration {
	wait, asked := p.retry.Schedule(), time.Duration(0)
	if refused, ok := errors.AsType[*refusal](err); ok {
		asked = refused.wait
	}
	p.retryAt = time.Now().Add(max(wait, asked))
	if m.hasUrgent() {
		p.urgentAt = begun.Add(min(wait, urgentPause))
	}
	if at := time.Now().Add(min(asked, longestUrgentWait)); at.After(p.urgentAt) {
		p.urgentAt = at
	}
	if m.hasUrgent() {
		return max(0, time.Until(p.urgentAt).Round(time.Second))
	}
	return max(wait, asked)
}

// An urgent condition flaps if its beginning was told more than maxBeginnings times without flapMemory of calm in
// between. Its end is then told only after flapCalm. Until then the receiver takes it to last, so that its returns need
// no message.
const (
	maxBeginnings = 3
	flapCalm      = 15 * time.Minute
	flapMemory    = time.Hour
)

// flaps has the urgent conditions that were told lately, by key.
type flaps map[string]flap

type flap struct {
	beginnings int
	seen       time.Time
}

func (all flaps) noteBeginning(key string) { all[key] = flap{all[key].beginnings + 1, time.Now()} }

func (all flaps) mayEnd(key string) bool {
	return all[key].beginnings <= maxBeginnings || time.Since(all[key].seen) >= flapCalm
}

// follow notes which conditions a view has, and forgets those that have long been calm.
func (all flaps) follow(v *view) {
	for key, f := range all {
		if v.conditions[key].text != "" || key == string(noLeader) && !v.leaderless.since.IsZero() {
			all[key] = flap{f.beginnings, v.at}
		} else if time.Since(f.seen) > flapMemory {
			delete(all, key)
		}
	}
}
