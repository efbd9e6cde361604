package libvirt

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

// minSessionLife is how long a session must last for its end not to count as a failed dial.
const minSessionLife = time.Second

var errClosed = errors.New("the driver's host is closed")

// supervisor maintains one session to a host. It dials, sends heartbeats, and redials when the session ends.
type supervisor struct {
	endpoint  dial.Endpoint
	opts      Options
	onSession func(s *session, reconnected bool) // runs whenever a session has been opened

	ctx    context.Context // ends with close
	cancel context.CancelFunc
	done   chan struct{}

	renewals  renewalLimiter // used only by loop
	wasSilent bool           // likewise

	mu       sync.Mutex
	live     *session // nil while disconnected
	err      error    // why live is nil
	dialing  bool
	overdue  bool          // calls no longer wait for the dial in progress; see open
	lastDial time.Time     // end of the last dial
	changed  chan struct{} // closed and replaced whenever live, err or dialing change
	dialNow  chan struct{} // cuts a backoff short
}

func startSupervisor(e dial.Endpoint, opts Options, onSession func(*session, bool)) *supervisor {
	ctx, cancel := context.WithCancel(context.Background())
	s := &supervisor{
		endpoint: e, opts: opts, onSession: onSession,
		ctx: ctx, cancel: cancel, done: make(chan struct{}), renewals: renewalLimiter{},
		dialing: true, changed: make(chan struct{}), dialNow: make(chan struct{}, 1),
	}
	go s.loop()
	return s
}

// close ends the session and the redialling.
func (s *supervisor) close() {
	s.cancel()
	<-s.done
}

// session returns the live session, and waits if a dial is in progress. Within RedialAfter of a failed dial, and while
// the next is overdue, it returns that dial's error.
func (s *supervisor) session(ctx context.Context) (*session, error) {
	for began := time.Now(); ; {
		s.mu.Lock()
		live, err, changed := s.live, s.err, s.changed
		waiting := s.dialing || time.Since(s.lastDial) < hypervisor.RedialAfter
		if live == nil && !waiting {
			// The wait below is for the loop to begin the dial, then for it to end.
			s.dialing = true
			select {
			case s.dialNow <- struct{}{}:
			default:
			}
		}
		dialing := s.dialing && !s.overdue
		s.mu.Unlock()
		if live != nil && live.conn.Err() == nil {
			return live, nil
		}
		if live == nil && !dialing {
			return nil, &rpcconn.NotSentError{Err: err}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			if err == nil { // Otherwise the attempt before says more.
				err = fmt.Errorf("no answer within %s: %s", time.Since(began).Round(time.Second), causesOfSilence)
			}
			return nil, &rpcconn.NotSentError{Err: &dial.Error{Message: err.Error(), Err: errors.Join(err, ctx.Err())}}
		case <-s.ctx.Done():
			return nil, &rpcconn.NotSentError{Err: errClosed}
		}
	}
}

// update changes the state under the lock and wakes all waiters.
func (s *supervisor) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.changed)
	s.changed = make(chan struct{})
}

// open dials. After a dial that met a long silence, calls wait only for the first third of the next one, or each would
// spend the whole timeout on a dead host. The dial itself always gets its full time.
func (s *supervisor) open() (*session, error) {
	began, patience := time.Now(), s.opts.DialTimeout/3
	s.update(func() { s.dialing = true })
	if s.wasSilent {
		ended := false
		timer := time.AfterFunc(patience, func() { s.update(func() { s.overdue = !ended }) })
		defer timer.Stop()
		defer s.update(func() { s.overdue, ended = false, true })
	}
	opened, err := openSession(s.ctx, s.endpoint, s.opts)
	s.wasSilent = err != nil && time.Since(began) > patience && hypervisor.SpeakerOf(err) == ""
	return opened, err
}

func (s *supervisor) loop() {
	defer close(s.done)
	reconnected := false
	for failures := 0; s.ctx.Err() == nil; {
		opened, err := s.open()
		if err != nil {
			failures++
			s.opts.Logger.Debug("dial failed", "uri_host", s.endpoint.Host, "attempt", failures, "error", err)
			s.update(func() { s.dialing, s.lastDial, s.err = false, time.Now(), err })
			s.backOff(failures)
			continue
		}
		s.update(func() { s.dialing, s.live, s.err = false, opened, nil })
		began := time.Now()
		s.onSession(opened, reconnected)
		reconnected = true
		opened = s.keepAlive(opened)
		if time.Since(began) >= minSessionLife {
			failures = 0
			s.update(func() { s.live, s.err, s.dialing = nil, opened.conn.Err(), true })
			continue
		}
		// The host accepts connections and drops them at once, so back off.
		failures++
		s.update(func() { s.live, s.err, s.dialing, s.lastDial = nil, opened.conn.Err(), false, time.Now() })
		s.backOff(failures)
	}
	s.update(func() { s.dialing, s.err = false, errClosed })
}

// backOff waits before the next dial. The wait grows with each failure, and has jitter so that many hosts behind one
// broken link aren't redialled together. A call that needs the host cuts it short.
func (s *supervisor) backOff(failures int) {
	wait := loop.Delay(failures, s.opts.BackoffMin, s.opts.BackoffMax)
	wait = wait/2 + rand.N(wait/2+1)
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.dialNow:
	case <-s.ctx.Done():
	}
}

// keepAlive sends heartbeats over a session, and replaces it when it is stale. It returns the last session once that
// has ended.
func (s *supervisor) keepAlive(live *session) *session {
	ticker := time.NewTicker(s.opts.HeartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-live.done():
			return live
		case <-s.ctx.Done():
			live.close(errClosed)
			return live
		case request := <-live.renewNow:
			live = s.replace(live, request.subdriver)
			close(request.done)
			continue
		case <-ticker.C:
		case <-live.heartbeatNow:
		}
		var lost *lostError
		received := live.conn.Received()
		switch err := live.run(s.ctx, s.opts.HeartbeatTimeout, ping); {
		case hypervisor.FailedSubdriver(err) != "": // virtproxyd has lost virtqemud, and with it all calls and events
			live.close(err)
		case hypervisor.TimedOut(err) != "":
			if live.conn.Received() == received { // Otherwise the answer is queued behind others.
				live.close(fmt.Errorf("libvirt doesn't answer heartbeats: %w",
					&hypervisor.TimeoutError{Stage: hypervisor.Connecting, After: s.opts.HeartbeatTimeout}))
			}
		case errors.As(err, &lost) && s.ctx.Err() == nil:
			live.close(fmt.Errorf("libvirt doesn't answer: %w", err))
		}
	}
}

// ping makes the cheapest call that the QEMU driver's daemon answers itself.
func ping(rpc *golibvirt.Libvirt) error {
	_, err := rpc.ConnectGetLibVersion()
	return err
}
