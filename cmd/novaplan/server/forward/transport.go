package forward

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

	"github.com/novaplan/novaplan/cmd/novaplan/loop"
)

// Waits for a leader. An election takes half a second on a LAN; requests that come in the meantime wait for it
// instead of failing.
const (
	LeaderWait         = 5 * time.Second
	LeaderPollInterval = 25 * time.Millisecond
)

// A request that was sent to a leader that hangs or is cut off may never be answered. It is given up when that hasn't
// led for the grace: long enough for the last answers of one that hands over.
const (
	deposedGrace        = 2 * time.Second
	deposedPollInterval = 100 * time.Millisecond
)

// deposedError ends requests to a member that leads no more. They may have been carried out.
type deposedError struct{}

func (deposedError) Error() string { return "the member that was asked leads no more" }

// LeaderKnown tells the API that another member can be asked.
func (deposedError) LeaderKnown() bool { return true }

var (
	errDeposed     error = deposedError{}
	errLeaderMoved       = errors.New("it leads no more, and could not be connected to")
)

// Protocol is the API as members call each other's, to pass requests on.
const Protocol = "novaplan-api/1"

// Transport passes requests on to whoever leads. A leader that can't be reached has got nothing of a request, so that
// waits for the next one; once something was sent, nothing is sent twice.
type Transport struct {
	*http.Transport
	leader func() string // address; "": nobody is known to lead

	mu       sync.Mutex
	inFlight map[*request]struct{} // requests that may have to be given up
	watching bool                  // one goroutine looks who leads, for all of them
}

// dialError is a member that couldn't be connected to.
type dialError struct{ error }

// Unwrap returns why.
func (u *dialError) Unwrap() error { return u.error }

func NewTransport(
	dial func(ctx context.Context, address, protocol string) (net.Conn, error), leader func() string,
) *Transport {
	return &Transport{leader: leader, inFlight: map[*request]struct{}{}, Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			c, err := dial(ctx, address, Protocol)
			if err != nil {
				return nil, &dialError{err}
			}
			return c, nil
		},
	}}
}

// RoundTrip sends a request to the leader of the moment.
func (f *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	until := time.Now().Add(LeaderWait)
	for {
		next := r.Clone(r.Context())
		if r.Body != nil {
			next.Body = io.NopCloser(r.Body) // a failed attempt would close it
		}
		next.URL.Host = f.leader()
		if next.URL.Host == "" {
			next.URL.Host = r.URL.Host
		}
		ctx, stop := f.track(r.Context(), next.URL.Host)
		resp, err := f.Transport.RoundTrip(next.WithContext(ctx))
		if err == nil && resp.StatusCode != http.StatusSwitchingProtocols { // a console goes on wherever it began
			resp.Body = &trackedBody{resp.Body, stop}
			return resp, nil
		}
		stop()
		var gone *dialError
		if err == nil || !errors.As(err, &gone) || time.Now().After(until) {
			return resp, err
		}
		if loop.Sleep(r.Context(), LeaderPollInterval) != nil {
			return nil, err
		}
	}
}

// The states of a request to a leader. What was given up before it was connected was sent to nobody.
const (
	dialling int32 = iota
	connected
	abandoned
)

// request is a request to the member at an address.
type request struct {
	address   string
	state     atomic.Int32
	graceLeft time.Duration // how much longer that member needn't lead; the watcher's own
	cancel    context.CancelCauseFunc
}

// track returns a context that ends when the member at an address hasn't led for a while, or with stop. As long as
// there is no connection, it ends as soon as another one leads: a machine that lost its power doesn't refuse any.
func (f *Transport) track(ctx context.Context, address string) (during context.Context, stop func()) {
	during, cancel := context.WithCancelCause(ctx)
	q := &request{address: address, graceLeft: deposedGrace, cancel: cancel}
	during = httptrace.WithClientTrace(during, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if !q.state.CompareAndSwap(dialling, connected) && q.state.Load() == abandoned {
			got.Conn.Close() // it is asked elsewhere by now
		}
	}})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inFlight[q] = struct{}{}
	if !f.watching {
		f.watching = true
		go f.watchLeader()
	}
	return during, func() {
		f.mu.Lock()
		delete(f.inFlight, q)
		f.mu.Unlock()
		cancel(nil)
	}
}

// watchLeader looks who leads now and then, as long as there are requests, and gives up those to members that don't.
func (f *Transport) watchLeader() {
	for again := true; again; {
		_ = loop.Sleep(context.Background(), deposedPollInterval) // which never ends early
		again = f.abandonOverdue(f.leader())
	}
}

// abandonOverdue gives up the requests to members that lead no more, and reports whether others are left to be watched.
func (f *Transport) abandonOverdue(leader string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for q := range f.inFlight {
		if q.abandonIfOverdue(leader) {
			delete(f.inFlight, q)
		}
	}
	f.watching = len(f.inFlight) > 0
	return f.watching
}

// abandonIfOverdue gives the request up when its time is over.
func (q *request) abandonIfOverdue(leader string) bool {
	if leader == q.address {
		q.graceLeft = deposedGrace
		return false
	}
	q.graceLeft -= deposedPollInterval
	switch over := q.graceLeft < 0; {
	case (over || leader != "") && q.state.CompareAndSwap(dialling, abandoned):
		q.cancel(&dialError{errLeaderMoved})
	case over:
		q.cancel(errDeposed)
	default:
		return false
	}
	return true
}

// trackedBody is the body of an answer, with what lasts as long as that.
type trackedBody struct {
	io.ReadCloser
	stop func()
}

// Close ends both.
func (a *trackedBody) Close() error {
	defer a.stop()
	return a.ReadCloser.Close()
}
