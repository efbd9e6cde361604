package main

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
)

// Waits for a leader. An election takes half a second on a LAN; requests that come in the meantime wait for it
// instead of failing.
const (
	leaderWait  = 5 * time.Second
	leaderPause = 25 * time.Millisecond
)

// A request that was sent to a leader that hangs or is cut off may never be answered. It is given up when that hasn't
// led for the grace: long enough for the last answers of one that hands over.
const (
	deposedGrace = 2 * time.Second
	deposedLook  = 100 * time.Millisecond
)

// deposed ends requests to a member that leads no more. They may have been carried out.
type deposed struct{}

func (deposed) Error() string { return "the member that was asked leads no more" }

// LeaderKnown tells the API that another member can be asked.
func (deposed) LeaderKnown() bool { return true }

var (
	errDeposed   error = deposed{}
	errElsewhere       = errors.New("it leads no more, and could not be connected to")
)

// protocolAPI is the API as members call each other's, to pass requests on.
const protocolAPI = "novaplan-api/1"

// forward passes requests on to whoever leads. A leader that can't be reached has got nothing of a request, so that
// waits for the next one; once something was sent, nothing is sent twice.
type forward struct {
	*http.Transport
	leader func() string // address; "": nobody is known to lead

	mu       sync.Mutex
	asked    map[*question]struct{} // requests that may have to be given up
	watching bool                   // one goroutine looks who leads, for all of them
}

// unreached is a member that couldn't be connected to.
type unreached struct{ error }

// Unwrap returns why.
func (u *unreached) Unwrap() error { return u.error }

func newForward(
	dial func(ctx context.Context, address, protocol string) (net.Conn, error), leader func() string,
) *forward {
	return &forward{leader: leader, asked: map[*question]struct{}{}, Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			c, err := dial(ctx, address, protocolAPI)
			if err != nil {
				return nil, &unreached{err}
			}
			return c, nil
		},
	}}
}

// RoundTrip sends a request to the leader of the moment.
func (f *forward) RoundTrip(r *http.Request) (*http.Response, error) {
	until := time.Now().Add(leaderWait)
	for {
		next := r.Clone(r.Context())
		if r.Body != nil {
			next.Body = io.NopCloser(r.Body) // a failed attempt would close it
		}
		next.URL.Host = f.leader()
		if next.URL.Host == "" {
			next.URL.Host = r.URL.Host
		}
		ctx, stop := f.while(r.Context(), next.URL.Host)
		resp, err := f.Transport.RoundTrip(next.WithContext(ctx))
		if err == nil && resp.StatusCode != http.StatusSwitchingProtocols { // a console goes on wherever it began
			resp.Body = &answer{resp.Body, stop}
			return resp, nil
		}
		stop()
		var gone *unreached
		if err == nil || !errors.As(err, &gone) || time.Now().After(until) {
			return resp, err
		}
		if pause(r.Context(), leaderPause) != nil {
			return nil, err
		}
	}
}

// The states of a request to a leader. What was given up before it was connected was sent to nobody.
const (
	dialling int32 = iota
	connected
	givenUp
)

// question is a request to the member at an address.
type question struct {
	address string
	state   atomic.Int32
	left    time.Duration // how much longer that member needn't lead; the watcher's own
	end     context.CancelCauseFunc
}

// while returns a context that ends when the member at an address hasn't led for a while, or with stop. As long as
// there is no connection, it ends as soon as another one leads: a machine that lost its power doesn't refuse any.
func (f *forward) while(ctx context.Context, address string) (during context.Context, stop func()) {
	during, cancel := context.WithCancelCause(ctx)
	q := &question{address: address, left: deposedGrace, end: cancel}
	during = httptrace.WithClientTrace(during, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if !q.state.CompareAndSwap(dialling, connected) && q.state.Load() == givenUp {
			got.Conn.Close() // it is asked elsewhere by now
		}
	}})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked[q] = struct{}{}
	if !f.watching {
		f.watching = true
		go f.watch()
	}
	return during, func() {
		f.mu.Lock()
		delete(f.asked, q)
		f.mu.Unlock()
		cancel(nil)
	}
}

// watch looks who leads now and then, as long as there are requests, and gives up those to members that don't.
func (f *forward) watch() {
	for again := true; again; {
		_ = pause(context.Background(), deposedLook) // which never ends early
		again = f.look(f.leader())
	}
}

// look gives up the requests to members that lead no more, and reports whether others are left to be watched.
func (f *forward) look(leader string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for q := range f.asked {
		if q.overdue(leader) {
			delete(f.asked, q)
		}
	}
	f.watching = len(f.asked) > 0
	return f.watching
}

// overdue gives the request up when its time is over.
func (q *question) overdue(leader string) bool {
	if leader == q.address {
		q.left = deposedGrace
		return false
	}
	q.left -= deposedLook
	switch over := q.left < 0; {
	case (over || leader != "") && q.state.CompareAndSwap(dialling, givenUp):
		q.end(&unreached{errElsewhere})
	case over:
		q.end(errDeposed)
	default:
		return false
	}
	return true
}

// answer is the body of an answer, with what lasts as long as that.
type answer struct {
	io.ReadCloser
	stop func()
}

// Close ends both.
func (a *answer) Close() error {
	defer a.stop()
	return a.ReadCloser.Close()
}

// awaitLeader returns when somebody is known to lead, and after a while in any case.
func (s *server) awaitLeader(ctx context.Context) {
	until := time.Now().Add(leaderWait)
	for {
		if _, address := s.node.Leader(); address != "" || time.Now().After(until) || pause(ctx, leaderPause) != nil {
			return
		}
	}
}

// awaitAPI returns the API; nil when the cluster hasn't begun, after a while.
func (s *server) awaitAPI(ctx context.Context, w *web) *api.Handler {
	until := time.Now().Add(leaderWait)
	for {
		if h := w.handler.Load(); h != nil || time.Now().After(until) || pause(ctx, leaderPause) != nil {
			return h
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
