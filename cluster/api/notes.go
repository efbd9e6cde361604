package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// noteWait is how long a caller waits for their line of the history, which is tried again and again. In an election, or
// when a leader hands over because of what is noted, it is written behind their back.
const (
	noteWait  = 2 * time.Second
	notePause = 100 * time.Millisecond
	noteTry   = 30 * time.Second // until whoever takes a note and doesn't answer is asked again, or another
)

// How many notes may be on their way at once; what comes on top is in the log only. Those that nobody waits for have
// less room: whoever fails to log in must not push out what an admin did.
const (
	maxNotes     = 256
	maxLateNotes = 16
)

// notes are lines of the history on their way there, in order.
type notes struct {
	mu      sync.Mutex
	queue   []*note
	idle    chan struct{} // closed when all are written; nil: they are
	closing chan struct{} // closed when nobody has the time to wait for a leader any more
	closed  sync.Once
}

// note is one of them.
type note struct {
	state.Note
	at      time.Time
	written chan struct{} // closed when it is, or was given up
}

func (h *Handler) noteRoutes() {
	register(h, members(), huma.Operation{
		OperationID: "note", Method: http.MethodPost, Path: "/v1/notes", Tags: []string{"members"},
		Summary: "Write a line into the history for another member, which doesn't lead",
	}, func(ctx context.Context, req *in[wire.Note]) (*out[struct{}], error) {
		n := req.Body
		return &out[struct{}]{}, h.propose(ctx, state.Command{Note: &state.Note{
			Kind: n.Kind, Message: n.Message, Address: spec.Address(n.Address), By: n.By,
			Request: n.Request, From: n.From,
		}})
	})
}

// note writes down who did something that the record doesn't tell otherwise, through whoever leads. As long as nobody
// does it is kept; what can't be written is logged.
func (h *Handler) note(ctx context.Context, n state.Note) {
	h.sign(ctx, &n)
	written := h.post(n, maxNotes)
	patience := time.NewTimer(noteWait)
	defer patience.Stop()
	select {
	case <-written:
	case <-patience.C:
	}
}

// loginFailed is told of failed logins, now and then. Nobody who fails waits for that.
func (h *Handler) loginFailed(from, why string, times int) {
	c := &call{caller: auth.Caller{Kind: auth.Nobody, From: from}}
	n := state.Note{Kind: "login", Message: fmt.Sprintf("login failed, %d times: %s", times, why)}
	h.sign(context.WithValue(context.Background(), callKey{}, c), &n)
	h.post(n, maxLateNotes)
}

// post sends a note on its way, unless as many as most are, and returns what is closed when it has come to an end.
func (h *Handler) post(n state.Note, most int) (written <-chan struct{}) {
	next := &note{Note: n, at: time.Now(), written: make(chan struct{})}
	h.notes.mu.Lock()
	defer h.notes.mu.Unlock()
	if len(h.notes.queue) >= most {
		h.Log.Warn("not written into the history: too much is", "kind", n.Kind, "request", n.Request)
		close(next.written)
		return next.written
	}
	h.notes.queue = append(h.notes.queue, next)
	if h.notes.idle == nil {
		h.notes.idle = make(chan struct{})
		go h.writeNotes()
	}
	return next.written
}

// first returns the note whose turn it is; nil when all are written.
func (n *notes) first() *note {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.queue) == 0 {
		close(n.idle)
		n.idle = nil
		return nil
	}
	return n.queue[0]
}

// end takes the first note out.
func (n *notes) end() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.queue[0].written)
	n.queue = n.queue[1:]
}

// writeNotes writes what is there to be written, one after the other.
func (h *Handler) writeNotes() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-h.notes.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	for n := h.notes.first(); n != nil; n = h.notes.first() {
		h.writeNote(ctx, n)
		h.notes.end()
	}
}

// Close waits for the lines of the history that are on their way until ctx ends; what isn't written by then is in the
// log only. Requests have ended before.
func (h *Handler) Close(ctx context.Context) {
	h.notes.mu.Lock()
	idle := h.notes.idle
	h.notes.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
		h.notes.closed.Do(func() { close(h.notes.closing) })
		<-idle
	}
}

// sign says in a note and in the log who did it.
func (h *Handler) sign(ctx context.Context, n *state.Note) {
	c := callOf(ctx)
	n.By, n.From, n.Request = c.caller.String(), c.caller.From, c.request
	h.Log.Info(n.Message, "kind", n.Kind, "address", string(n.Address), "by", n.By, "from", n.From,
		"request", n.Request)
}

// writeNote tries until the note is written or ctx ends. Where an answer was lost it may be written twice. One that had
// to wait says since when.
func (h *Handler) writeNote(ctx context.Context, n *note) {
	if h.Record == nil || h.Record.State().Level < state.LevelServed {
		return
	}
	for {
		line := n.Note
		if time.Since(n.at) > noteWait {
			line.Message += ", at " + n.at.UTC().Format(time.RFC3339)
		}
		try, done := context.WithTimeout(ctx, noteTry)
		err := h.tryNote(try, &line)
		late := try.Err() != nil
		done()
		if err == nil {
			return
		}
		if code := AsError(err).Code; ctx.Err() != nil || !late && code != CodeNoLeader && code != CodeUnavailable {
			h.Log.Warn("not written into the history", "error", err, "request", n.Request)
			return
		}
		select {
		case <-time.After(notePause):
		case <-ctx.Done():
		}
	}
}

// tryNote commits the note, or has the leader do it.
func (h *Handler) tryNote(ctx context.Context, n *state.Note) error {
	leader, leads := h.Leader()
	switch {
	case leads:
		return h.propose(ctx, state.Command{Note: n})
	case leader == "" || h.Forward == nil:
		return noLeader(nil)
	}
	body, err := json.Marshal(wire.Note{
		Kind: n.Kind, Message: n.Message, Address: string(n.Address), By: n.By, Request: n.Request, From: n.From,
	})
	if err != nil {
		return err
	}
	to := url.URL{Scheme: "https", Host: leader, Path: "/v1/notes"}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := h.Forward.RoundTrip(req)
	if err != nil {
		return noLeader(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusBadRequest {
		return nil
	}
	p := new(wire.Problem)
	if err := json.NewDecoder(resp.Body).Decode(p); err != nil {
		return fmt.Errorf("the leader answered %s: %w", resp.Status, err)
	}
	return p.Err()
}
