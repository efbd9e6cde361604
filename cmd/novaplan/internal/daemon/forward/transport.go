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

	"github.com/novaplan/novaplan/internal/loop"
)

// How long and how often to check for a leader. An election takes half a second on a LAN; requests wait for it instead
// of failing.
const (
	LeaderWait         = 5 * time.Second
	LeaderPollInterval = 25 * time.Millisecond
)

// A leader that hangs or is partitioned may never answer. Its requests are abandoned deposedGrace after it has lost
// leadership, which leaves time for the last answers during a handover.
const (
	deposedGrace        = 2 * time.Second
	deposedPollInterval = 100 * time.Millisecond
)

// deposedError ends a request to a former leader. The request may have been carried out.
type deposedError struct{}

func (deposedError) Error() string { return "the member that was asked leads no more" }

// LeaderKnown tells the API that another member can be asked.
func (deposedError) LeaderKnown() bool { return true }

var (
	errDeposed     error = deposedError{}
	errLeaderMoved       = errors.New("it leads no more, and could not be connected to")
)

// Protocol names the connections on which members forward API requests.
const Protocol = "novaplan-api/1"

// Transport is an http.RoundTripper that sends requests to the current leader. If connecting fails, nothing was sent,
// and the request waits for the next leader. A request is never sent twice.
type Transport struct {
	*http.Transport
	leader func() string // returns the leader's address, or "" if none is known

	mu       sync.Mutex
	inFlight map[*request]struct{} // requests that may have to be abandoned
	watching bool                  // watchLeader is running; one goroutine serves all requests
}

// dialError means that no connection was made, so a retry is safe.
type dialError struct{ error }

// Unwrap returns the cause.
func (e *dialError) Unwrap() error { return e.error }

// NewTransport returns a transport that connects with dial to the address that leader returns.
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

// RoundTrip sends a request to the current leader.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	until := time.Now().Add(LeaderWait)
	for {
		next := r.Clone(r.Context())
		if r.Body != nil {
			next.Body = io.NopCloser(r.Body) // A failed attempt would close the body.
		}
		next.URL.Host = t.leader()
		if next.URL.Host == "" {
			next.URL.Host = r.URL.Host
		}
		ctx, stop := t.track(r.Context(), next.URL.Host)
		resp, err := t.Transport.RoundTrip(next.WithContext(ctx))
		// A console stays with the member where it began.
		if err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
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

// The states of a request. One that is abandoned while dialling was never sent.
const (
	dialling int32 = iota
	connected
	abandoned
)

// request is a forwarded request in flight.
type request struct {
	address   string
	state     atomic.Int32
	graceLeft time.Duration // the rest of deposedGrace; only watchLeader uses it
	cancel    context.CancelCauseFunc
}

// track returns a context that ends with stop, or when the member at address has not led for deposedGrace. Before a
// connection exists, it ends as soon as another member leads, because a powered-off machine does not refuse
// connections.
func (t *Transport) track(ctx context.Context, address string) (during context.Context, stop func()) {
	during, cancel := context.WithCancelCause(ctx)
	q := &request{address: address, graceLeft: deposedGrace, cancel: cancel}
	during = httptrace.WithClientTrace(during, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if !q.state.CompareAndSwap(dialling, connected) && q.state.Load() == abandoned {
			got.Conn.Close() // The request has been retried with another member.
		}
	}})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inFlight[q] = struct{}{}
	if !t.watching {
		t.watching = true
		go t.watchLeader()
	}
	return during, func() {
		t.mu.Lock()
		delete(t.inFlight, q)
		t.mu.Unlock()
		cancel(nil)
	}
}

// watchLeader polls the leader while requests are in flight, and abandons those to former leaders.
func (t *Transport) watchLeader() {
	for again := true; again; {
		_ = loop.Sleep(context.Background(), deposedPollInterval) // This context never ends.
		again = t.abandonOverdue(t.leader())
	}
}

// abandonOverdue abandons overdue requests, and reports whether any requests remain.
func (t *Transport) abandonOverdue(leader string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for q := range t.inFlight {
		if q.abandonIfOverdue(leader) {
			delete(t.inFlight, q)
		}
	}
	t.watching = len(t.inFlight) > 0
	return t.watching
}

// abandonIfOverdue counts down the grace period, and reports whether it has abandoned the request.
func (r *request) abandonIfOverdue(leader string) bool {
	if leader == r.address {
		r.graceLeft = deposedGrace
		return false
	}
	r.graceLeft -= deposedPollInterval
	switch over := r.graceLeft < 0; {
	case (over || leader != "") && r.state.CompareAndSwap(dialling, abandoned):
		r.cancel(&dialError{errLeaderMoved})
	case over:
		r.cancel(errDeposed)
	default:
		return false
	}
	return true
}

// trackedBody is a response body whose request is tracked until it is closed.
type trackedBody struct {
	io.ReadCloser
	stop func()
}

// Close closes the body and stops tracking the request.
func (b *trackedBody) Close() error {
	defer b.stop()
	return b.ReadCloser.Close()
}
