package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/phrase"
)

// The leader's clock decides what expires. So the members compare their clocks, and one whose clock can't be trusted
// writes nothing and hands the lead over.

// MaxClockSkew is how far the clocks of two members may differ.
const MaxClockSkew = time.Minute

// clock timestamps entries and detects when the wall clock steps away from the monotonic one.
type clock struct {
	now  func() time.Time
	mu   sync.Mutex
	last time.Time // a step since then is news to the record
	// isUntold is set if the entry that told of a step may not have reached the record.
	isUntold bool
}

// encodeEntries turns commands into log entries with a reading of the clock.
func encodeEntries(commands []state.Command, at time.Time, stepped bool) ([][]byte, error) {
	entries := make([][]byte, len(commands))
	for i, command := range commands {
		data, err := state.EncodeCommand(state.Entry{At: at, ClockStepped: stepped && i == 0, Command: command})
		if err != nil {
			return nil, err
		}
		if len(data) > maxEntry {
			return nil, fmt.Errorf("%w: %d bytes, the most is %d", ErrTooLarge, len(data), maxEntry)
		}
		entries[i] = data
	}
	return entries, nil
}

func (c *clock) read() (now time.Time, stepped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now = c.now()
	stepped = c.hasSteppedBy(now)
	c.last, c.isUntold = now, false
	return now, stepped
}

// repeatStep has the next reading report a step again.
func (c *clock) repeatStep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isUntold = true
}

// clocksDiverged reports whether two measurements of one interval differ by more than state.MaxClockJump.
func clocksDiverged(wall, monotonic time.Duration) bool {
	return (wall - monotonic).Abs() > state.MaxClockJump
}

// hasStepped reports whether the next entry would have ClockStepped.
func (c *clock) hasStepped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasSteppedBy(c.now())
}

func (c *clock) hasSteppedBy(now time.Time) bool {
	return c.isUntold || !c.last.IsZero() && clocksDiverged(now.Round(0).Sub(c.last.Round(0)), now.Sub(c.last))
}

// hasStartedAfterStep reports whether this member may have started with a clock that had just stepped. It can't see
// that itself: the record's time looks as after a pause. But a peer whose clock agrees with its own has seen the step.
func (n *Node) hasStartedAfterStep(now time.Time) bool {
	m := n.member
	if m == nil || now.Sub(n.State().Time)-time.Since(m.startedAt) <= state.MaxClockJump {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		if p.status.Stepped && p.aheadOf(now).Abs() <= MaxClockSkew {
			return true
		}
	}
	return false
}

// aheadOf adds the monotonic time since the peer's last answer to the time in that answer. So this member sees a step
// of its own clock at once.
func (p *peer) aheadOf(now time.Time) time.Duration {
	return p.status.Clock.Add(time.Since(p.lastSeen)).Sub(now.Round(0))
}

// clockReading is a member's clock, compared with this member's.
type clockReading struct {
	server
	ahead          time.Duration
	isBeforeRecord bool // it would turn the record's time back
}

// clockReadings has the members that answer and tell their time.
type clockReadings struct {
	all      []clockReading
	majority int // of all voters
}

func (m *member) readClocks() (r clockReadings) {
	st, servers, now, voters := m.node.State(), m.node.servers(), m.node.clock.now().Round(0), 0
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range servers {
		if s.Voter {
			voters++
		}
		if p := m.peers[s.Address]; s.ID == m.ID {
			r.all = append(r.all, clockReading{server: s})
		} else if m.isReachable(p) && !p.status.Clock.IsZero() {
			r.all = append(r.all, clockReading{server: s, ahead: p.aheadOf(now)})
		}
	}
	for i := range r.all {
		r.all[i].isBeforeRecord = st.IsAheadOf(now.Add(r.all[i].ahead))
	}
	r.majority = voters/2 + 1
	return r
}

// around splits the voters by their clocks, as compared with one member's.
func (r clockReadings) around(own clockReading) (earlier, later []clockReading, agreeing int) {
	for _, other := range r.all {
		switch {
		case !other.Voter:
		case other.ahead < own.ahead-MaxClockSkew:
			earlier = append(earlier, other)
		case other.ahead > own.ahead+MaxClockSkew:
			later = append(later, other)
		default:
			agreeing++
		}
	}
	return earlier, later, agreeing
}

func (r clockReadings) isOutvoted(own clockReading) bool {
	earlier, later, _ := r.around(own)
	return max(len(earlier), len(later)) >= r.majority
}

// problemOf says in a clause why a member's clock can't be trusted, or returns "". Where no majority decides, the
// earliest clock counts that isn't before the record's time: a later one would empty the trash too soon, and an
// earlier one would backdate the backups. At least one voter has no problem.
func (r clockReadings) problemOf(id string) string {
	at := slices.IndexFunc(r.all, func(c clockReading) bool { return c.ID == id })
	if at < 0 {
		return ""
	}
	own := r.all[at]
	earlier, later, agreeing := r.around(own)
	switch {
	case len(earlier) >= r.majority:
		return own.describe("ahead of", earlier)
	case len(later) >= r.majority:
		return own.describe("behind", later)
	case agreeing >= r.majority:
		return ""
	}
	later = slices.DeleteFunc(later, func(c clockReading) bool { return c.isBeforeRecord || r.isOutvoted(c) })
	if own.isBeforeRecord && len(later) > 0 {
		return own.describe("behind", later) + ", and before the time of the record"
	}
	earlier = slices.DeleteFunc(earlier, func(c clockReading) bool {
		return c.isBeforeRecord && !own.isBeforeRecord || r.isOutvoted(c)
	})
	if len(earlier) == 0 {
		return ""
	}
	return own.describe("ahead of", earlier) + ", and no majority says which is right"
}

func (c clockReading) describe(relation string, others []clockReading) string {
	var ids []string
	least := (c.ahead - others[0].ahead).Abs()
	for _, other := range others {
		ids, least = append(ids, other.ID), min(least, (c.ahead-other.ahead).Abs())
	}
	return fmt.Sprintf("its clock is %s %s %s of %s", phrase.Duration(least.Round(time.Minute)), relation,
		phrase.Plural(len(ids), "that", "those"), phrase.Join(ids, "and"))
}

// ClockProblem says in a clause why this member's clock can't be trusted, or returns "".
func (n *Node) ClockProblem() string {
	if n.member == nil {
		return ""
	}
	return n.member.readClocks().problemOf(n.member.ID)
}

// clockSettles is how long a machine may take after its boot to get the time from the network.
const clockSettles = 5 * time.Minute

// watchClock has a leader with a wrong clock hand over. Any other leader tells the record of a jump at once, because
// tokens and due dates go by the record's time too.
func (m *member) watchClock() {
	n := m.node
	for loop.Sleep(m.ctx, m.pollInterval) == nil && n.Err() == nil {
		switch problem := n.ClockProblem(); {
		case n.checkLeader() != nil:
			// A follower's step is kept for the time when it leads, unless the record's clock agrees with the new time.
			// If it leads before the next write, even a correction makes the trash wait, which is the safe side.
			if n.clock.now().Sub(n.State().Time).Abs() < MaxClockSkew {
				n.clock.read()
			}
		case problem != "":
			m.log.Error("this member hands the lead over", "why", problem)
			n.handOverLeadership()
		case n.Term() != 0 && (n.clock.hasStepped() ||
			time.Since(m.startedAt) > clockSettles && n.State().IsAheadOf(n.clock.now())):
			ctx, cancel := context.WithTimeout(m.ctx, m.rpcTimeout)
			_, _ = n.Propose(ctx, state.Command{Purge: &state.Purge{}}) // It only moves the clock, and is repeated.
			cancel()
		}
	}
}
