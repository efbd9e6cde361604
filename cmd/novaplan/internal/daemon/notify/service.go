package notify

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
)

// Transport delivers messages. Send returns when ctx ends, and its errors contain no secret.
type Transport interface {
	Send(ctx context.Context, m *Message) error
}

// Receiver is a notify block.
type Receiver struct {
	Name      string
	Kinds     []Kind
	Except    []Kind        // those that it declines by name; Kinds has none of them
	Severity  string        // the mildest that it takes; "" for all
	Heartbeat time.Duration // 0 for none
	Timeout   time.Duration // of one attempt
	Transport Transport
}

func (r Receiver) wants(k Kind) bool { return slices.Contains(r.Kinds, k) }

func (r Receiver) takes(k Kind, severity string) bool {
	order := attention.Severities()
	return r.wants(k) && (r.Severity == "" || slices.Index(order, severity) <= slices.Index(order, r.Severity))
}

var errTimeout = errors.New("it took longer than the timeout")

func (r Receiver) send(ctx context.Context, m *Message) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	err := r.Transport.Send(ctx, m)
	if err != nil && !errors.Is(err, errPartly) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		if errors.Is(err, errNoGreeting) {
			return fmt.Errorf("%w of %s: %w", errTimeout, r.Timeout, errNoGreeting)
		}
		return fmt.Errorf("%w of %s", errTimeout, r.Timeout)
	}
	return err
}

// SendTest makes one attempt to deliver a test message.
func (r Receiver) SendTest(ctx context.Context, from Sender) error {
	m := from.newMessage()
	m.add(Notice{Kind: test, Status: happened, Subject: "server " + from.Member, At: m.Timestamp,
		Text: fmt.Sprintf("this is a test of notify %q", r.Name)})
	m.seal(rand.Text())
	return r.send(ctx, m)
}

// Sender says where messages come from. URL is that of the page, or "".
type Sender struct{ Fleet, Member, URL string }

func (s Sender) newMessage() *Message {
	return &Message{Timestamp: time.Now().UTC(), Fleet: s.Fleet, Member: s.Member, URL: s.URL}
}

// Node is the part of cluster.Node that notifications need.
type Node interface {
	State() state.State
	Changes() <-chan struct{}
	Term() uint64
	Leader() (id, address string)
	Members(context.Context) ([]cluster.MemberInfo, error)
	Propose(context.Context, state.Command) (state.Result, error)
}

// Service is the notifications of one member.
type Service struct {
	Sender
	Node Node
	// Input returns what the conditions follow from, or false if that isn't known yet.
	Input func() (attention.Input, bool)
	// Meter returns the function that counts a receiver's attempts.
	Meter func(receiver string) func(error)
	Log   *slog.Logger

	view atomic.Pointer[view]
}

// view is what a member found at one look. It is immutable.
type view struct {
	at         time.Time
	term       uint64    // 0 unless the member led, and then there are no conditions
	led        time.Time // the first look since it leads
	conditions conditions
	leaderless condition // since is zero if there is a leader
	list       attention.List
	replaced   chan struct{} // closed once there is a newer view
}

// beginsTermAfter reports whether the member has looked as the leader of a new term since an earlier view. What it has
// sent before that could take no critical items along, so it begins no pause.
func (v *view) beginsTermAfter(earlier *view) bool { return v.term != 0 && v.term != earlier.term }

const (
	lookInterval = 2 * time.Second
	lookRest     = 20 // how many times its duration must pass between two looks at a large fleet
	longestLook  = 5 * time.Second
	flushTimeout = 10 * time.Second
)

// Run serves the newest list of receivers that it got from configured, until ctx ends. What is urgent then gets
// up to flushTimeout more.
func (s *Service) Run(ctx context.Context, configured <-chan []Receiver) {
	s.publish(&view{})
	var receivers []Receiver
	couriers := map[string]*courier{}
	for ctx.Err() == nil {
		round, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		before := couriers
		couriers = map[string]*courier{}
		for _, r := range receivers {
			c := before[r.Name]
			if c == nil {
				c = s.newCourier(r.Name)
			}
			c.Receiver, c.all, couriers[r.Name] = r, receivers, c
			running.Go(func() { c.run(round) })
		}
		if len(receivers) > 0 {
			running.Go(func() { s.watch(round) })
		} else {
			s.publish(&view{})
		}
		select {
		case receivers = <-configured:
		case <-ctx.Done():
		}
		stop()
		running.Wait()
	}
	s.flush(context.WithoutCancel(ctx), couriers)
}

// flush looks once more, and makes a last attempt to deliver what is urgent.
func (s *Service) flush(ctx context.Context, couriers map[string]*courier) {
	if len(couriers) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	s.look(ctx)
	var running sync.WaitGroup
	for _, c := range couriers {
		running.Go(func() { c.flush(ctx) })
	}
	running.Wait()
}

// watch keeps the view up to date.
func (s *Service) watch(ctx context.Context) {
	for ctx.Err() == nil {
		isHeld := s.Node.State().Site.Holds()
		s.rest(ctx, min(max(lookInterval, lookRest*s.look(ctx)), longestLook), isHeld)
	}
}

// rest waits for d, or until the site is shut down or started.
func (s *Service) rest(ctx context.Context, d time.Duration, isHeld bool) {
	for over := time.After(d); ; {
		changes := s.Node.Changes()
		if s.Node.State().Site.Holds() != isHeld {
			return
		}
		select {
		case <-changes:
		case <-over:
			return
		case <-ctx.Done():
			return
		}
	}
}

// look replaces the view, and returns how long it took to find the conditions. It contacts no host.
func (s *Service) look(ctx context.Context) (took time.Duration) {
	members, err := s.Node.Members(ctx)
	if err != nil {
		return 0 // The server is about to end.
	}
	last, next := s.view.Load(), &view{at: time.Now(), term: s.Node.Term()}
	if leader, _ := s.Node.Leader(); next.term != 0 {
		in, known := s.Input()
		if !known {
			return 0
		}
		begun := time.Now()
		next.list, next.led = attention.Find(in), cmp.Or(last.led, next.at)
		next.conditions, took = last.conditions.next(next.list, next.at, next.led), time.Since(begun)
	} else if leader == "" && len(members) > 0 {
		next.leaderless = condition{
			text: describeNoLeader(s.Member, members), delay: attention.CriticalDelay,
			since: cmp.Or(last.leaderless.since, next.at),
		}
	}
	s.publish(next)
	return took
}

func (s *Service) publish(v *view) {
	v.replaced = make(chan struct{})
	if last := s.view.Swap(v); last != nil {
		close(last.replaced)
	}
}
