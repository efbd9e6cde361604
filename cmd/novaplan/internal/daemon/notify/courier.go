package notify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
)

const (
	commitTimeout = 5 * time.Second
	maxSkipped    = 500 // events of no interest, after which a receiver's place is committed without a message
)

// errPartly marks a failure that isn't retried, because others have got the message.
var errPartly = errors.New("only some recipients got the message")

// courier serves one receiver, in a goroutine of its own.
type courier struct {
	*Service
	Receiver
	pace
	size  sizer
	count func(error)
	all   []Receiver // its own too

	verdict     *string // on the receiver, until the record has it; see noteHealth
	beatAt      time.Time
	refusesNews bool // the last attempt that was no heartbeat has failed

	followed    *view
	owed        conditions // the urgent ones that are yet to be told
	dropped     int        // how many of them were given up, of which the receiver doesn't know yet
	flaps       flaps
	uncommitted *state.NoteDelivery
	gaveWay     bool // the last attempt was broken off for an urgent notice

	leaderless     condition // a time without a leader whose end is yet to be told; since is zero if there is none
	toldLeaderless bool      // its beginning was told
}

func (s *Service) newCourier(name string) *courier {
	return &courier{
		Service: s, count: s.Meter(name), pace: pace{retry: loop.NewBackoff()}, owed: conditions{}, flaps: flaps{},
		size: sizer{limit: maxBytes},
	}
}

func (c *courier) run(ctx context.Context) {
	c.retry.Reset() // The receiver's settings may have been mended.
	c.retryAt, c.urgentAt, c.beatAt = time.Time{}, time.Time{}, time.Time{}
	for ctx.Err() == nil {
		c.tell(ctx)
		select {
		case <-c.followed.replaced:
		case <-time.After(lookInterval):
		case <-ctx.Done():
		}
	}
	c.follow()
}

// flush makes a last attempt with the urgent notices.
func (c *courier) flush(ctx context.Context) {
	c.urgentAt, c.ordinaryAt = time.Time{}, time.Now().Add(longestPause)
	c.tell(ctx)
}

func (c *courier) tell(ctx context.Context) {
	c.follow()
	c.tellOfLeader(ctx)
	term, st := c.Node.Term(), c.Node.State()
	_, known := st.Receivers.Get(c.Name)
	switch {
	case term == 0 || st.Level == 0:
		c.handOver(ctx, st)
		c.verdict = nil // The leader finds out for itself.
	case c.uncommitted != nil:
		c.commit(ctx, c.uncommitted)
	case !known:
		c.commit(ctx, &state.NoteDelivery{Receiver: c.Name, Event: st.LastEvent})
		c.Log.Info("notifications begin", "notify", c.Name, "after_event", st.LastEvent)
	default:
		for isRest := false; c.tellNews(ctx, term, isRest); {
			isRest = true
		}
		c.shareHealth(ctx)
		c.beat(ctx, term)
	}
}

// tellOfLeader tells of the one condition that can't be committed.
func (c *courier) tellOfLeader(ctx context.Context) {
	if c.leaderless.since.IsZero() || !c.allowsUrgent() {
		return
	}
	v, m, subject := c.followed, c.newMessage(), "server "+c.Member
	if !c.toldLeaderless {
		m.add(Notice{
			Kind: noLeader, Status: firing, Subject: subject, Text: c.leaderless.text, At: c.leaderless.since,
			Severity: attention.SeverityOf(noLeader),
		})
	}
	isOver := v.leaderless.since.IsZero() && c.flaps.mayEnd(string(noLeader))
	if isOver {
		m.add(Notice{Kind: noLeader, Status: resolved, Subject: subject, Text: "it knows a leader again", At: v.at})
	}
	m.seal(c.Name, c.leaderless.since)
	if len(m.Notices) == 0 || !c.deliver(ctx, m, nil) {
		return
	}
	if !c.toldLeaderless {
		c.flaps.noteBeginning(string(noLeader))
	}
	c.toldLeaderless = !isOver
	if isOver {
		c.leaderless = condition{}
	}
}

// handOver makes one attempt with what this member owed when it lost the lead, unless another leader has it or
// has told it.
func (c *courier) handOver(ctx context.Context, st state.State) {
	if told, known := st.Receivers.Get(c.Name); known && len(c.owed) > 0 {
		leader, _ := c.Node.Leader()
		recorded := owedEntries(told)
		for key := range c.owed {
			// A leader that has taken over the notice of the site's shutdown may lose its power too.
			isTakenOver := recorded[key] != "" && leader != "" && leader != c.Member && key != siteKey
			if isTakenOver || has(told, urgentMark+key) {
				delete(c.owed, key)
			}
		}
	}
	for goesOn := true; goesOn && len(c.owed) > 0; {
		d := c.compose(st, 0)
		if len(d.Notices) == 0 {
			break
		} else if !c.deliver(ctx, d.Message, d.paid) {
			goesOn = c.size.mayRetry
			continue
		}
		for _, key := range d.paid {
			delete(c.owed, key)
		}
		goesOn, c.dropped = d.isCut, c.dropped-d.dropped
	}
	if ctx.Err() == nil {
		clear(c.owed)
	}
}

// tellNews sends what the receiver doesn't know yet, if the pace allows it. It reports whether more is to follow at
// once. That rest waits for no pause.
func (c *courier) tellNews(ctx context.Context, term uint64, isRest bool) bool {
	c.shareOwed(ctx)
	if !isRest && !c.allowsUrgent() && !c.allowsOrdinary() {
		return false
	}
	st := c.Node.State()
	d := c.compose(st, term)
	if told, known := st.Receivers.Get(c.Name); known && len(d.Notices) == 0 &&
		(len(d.note.Ended) > 0 || d.note.Event-told.Event >= maxSkipped) {
		c.commit(ctx, d.note)
	}
	if len(d.Notices) == 0 || !isRest && !c.allows(d.Message) {
		return false
	}
	if before := len(c.owed); d.hasUrgent() {
		if c.owe(c.followed, time.Now().Add(attention.CriticalDelay)); len(c.owed) > before {
			c.shareOwed(ctx)
			d = c.compose(c.Node.State(), term)
		}
	}
	if !c.deliver(ctx, d.Message, d.paid) {
		return c.gaveWay || c.size.mayRetry
	}
	c.dropped -= d.dropped
	for _, key := range d.paid {
		if delete(c.owed, key); key != siteKey {
			c.flaps.noteBeginning(key)
		}
	}
	c.commit(ctx, d.note)
	return d.isCut && c.uncommitted == nil
}

// deliver makes one attempt, and reports whether the message has arrived. paid is as in draft.
func (c *courier) deliver(ctx context.Context, m *Message, paid []string) bool {
	start, before := time.Now(), c.followed
	c.size.mayRetry = false
	err := c.attempt(ctx, m, paid)
	if err != nil && (ctx.Err() != nil || c.gaveWay) {
		return false
	}
	c.count(err)
	hasArrived := err == nil || errors.Is(err, errPartly)
	if isBeat := m.Notices[0].Kind == heartbeat; !isBeat {
		c.refusesNews = !hasArrived
	} else if hasArrived && c.refusesNews { // That says nothing about the news.
		return true
	}
	if hasArrived {
		c.size.noteSuccess(m)
	} else {
		c.size.noteFailure(m, err)
	}
	c.noteHealth(hasArrived, err)
	switch {
	case err == nil && m.Notices[0].Kind == heartbeat:
		c.noteSuccess(m, start)
	case err == nil:
		c.noteSuccess(m, start)
		c.Log.Info("notified", "notify", c.Name, "id", m.ID, "title", m.title())
	case hasArrived:
		c.noteSuccess(m, start)
		c.Log.Error("a notification wasn't delivered", "notify", c.Name, "error", err)
	default:
		wait := c.noteFailure(m, start, err)
		c.Log.Error("a notification wasn't delivered", "notify", c.Name, "error", err, "retry", wait.String())
	}
	if before.conditions[siteKey].text == "" && c.followed.conditions[siteKey].text != "" ||
		c.followed.beginsTermAfter(before) {
		c.urgentAt = time.Time{}
	}
	return hasArrived
}

// attempt sends a message, and follows the views meanwhile. A slow attempt gives way to urgent notices that it lacks.
// The next one doesn't, so that a slow receiver gets something in a storm.
func (c *courier) attempt(ctx context.Context, m *Message, paid []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start, mayGiveWay, done := time.Now(), !c.gaveWay, make(chan error, 1)
	c.gaveWay = false
	go func() { done <- c.send(ctx, m) }()
	for {
		select {
		case err := <-done:
			c.gaveWay = c.gaveWay && err != nil && !errors.Is(err, errPartly)
			return err
		case <-c.followed.replaced:
		case <-time.After(lookInterval):
		}
		c.follow()
		for key := range c.owed {
			patience := ordinaryPatience
			if m.hasUrgent() && key != siteKey {
				patience = urgentPause
			}
			if mayGiveWay && time.Since(start) >= patience && !slices.Contains(paid, key) {
				c.gaveWay = true
				cancel()
				break
			}
		}
	}
}

// commit records a delivery, even while the server stops, or keeps it for another attempt. A refusal means that the
// record has moved on, and the next message follows from that.
func (c *courier) commit(ctx context.Context, note *state.NoteDelivery) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	c.uncommitted = nil
	if _, err := c.Node.Propose(ctx, state.Command{NoteDelivery: note}); err != nil {
		c.uncommitted = note
	}
}
