package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
)

// message is one server-sent event.
type message struct {
	name string
	id   string
	data []byte
}

// maxMessage bounds one event: a plan with its placements may be large.
const maxMessage = 256 << 20

// readMessages reads server-sent events until each returns an error or the stream ends.
func readMessages(body io.Reader, each func(message) error) error {
	lines := bufio.NewReaderSize(body, 64<<10)
	var m message
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return &noResponseError{err} // after EOF, a reset or a timeout, a new connection can resume
		}
		line = strings.TrimRight(line, "\r\n")
		if line == "" {
			if len(m.data) > 0 {
				if err := each(m); err != nil {
					return err
				}
			}
			m = message{}
			continue
		}
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			m.name = value
		case "id":
			m.id = value
		case "data":
			if len(m.data)+len(value) > maxMessage {
				return errors.New("an event is too large")
			}
			m.data = append(m.data, value...)
		}
	}
}

// streamIdle is how long a stream may be silent; servers ping four times as often. The limit is needed because a hung
// or partitioned server doesn't close its connections.
const streamIdle = time.Minute

// idleTimeoutBody is a response body that is closed when a read blocks for streamIdle.
type idleTimeoutBody struct{ io.ReadCloser }

// Read implements io.Reader.
func (i idleTimeoutBody) Read(p []byte) (int, error) {
	late := time.AfterFunc(streamIdle, func() { _ = i.Close() }) // the blocked read then fails
	defer late.Stop()
	return i.ReadCloser.Read(p)
}

// Limits for resuming a broken stream.
const (
	resumeTries = 40
	resumePause = 250 * time.Millisecond
)

// Apply approves a plan and calls each for every event up to the last, which is EventSettled or EventStale. If each
// returns an error, Apply returns early and the work continues. If the connection is lost, Apply follows the request on
// another member, and reports the end of each operation only once.
func (c *Client) Apply(ctx context.Context, req wire.ApplyRequest, each func(wire.Event) error) error {
	f := &requestStream{c: c, each: each, request: req.Request, ended: map[string]bool{}}
	header := http.Header{
		"Accept": {"text/event-stream"}, "X-Request-Id": {req.Request}, "Idempotency-Key": {req.Request},
	}
	if req.Request == "" {
		header = http.Header{"Accept": {"text/event-stream"}}
	}
	resp, err := c.postAcrossHandover(ctx, "/v1/apply", req, header)
	if err != nil {
		return err
	}
	return f.readToEnd(ctx, resp)
}

// Follow streams the events of a request that was approved earlier, as Apply does.
func (c *Client) Follow(ctx context.Context, request string, each func(wire.Event) error) error {
	f := &requestStream{c: c, each: each, request: request, ended: map[string]bool{}}
	resp, err := f.connect(ctx)
	if err != nil {
		return err
	}
	return f.readToEnd(ctx, resp)
}

// requestStream follows one request across reconnections.
type requestStream struct {
	c       *Client
	each    func(wire.Event) error
	request string
	ended   map[string]bool
	done    bool
}

// readToEnd reads events until the request ends, and reconnects as needed.
func (f *requestStream) readToEnd(ctx context.Context, resp *http.Response) error {
	for tries := 0; ; {
		before := len(f.ended)
		err := f.readConnection(resp)
		if f.done || err == nil || ctx.Err() != nil || !f.c.remote || f.request == "" {
			return err
		}
		if len(f.ended) > before {
			tries = 0
		}
		for resp = nil; resp == nil; {
			if tries++; tries > resumeTries {
				return fmt.Errorf("the connection was lost (%w) and can't be made again; the work goes on, request %s",
					err, f.request)
			}
			if err := loop.Sleep(ctx, resumePause); err != nil {
				return err
			}
			next, failed := f.connect(ctx)
			if failed != nil && !shouldFailOver(failed) {
				return failed
			}
			resp = next
		}
	}
}

func (f *requestStream) connect(ctx context.Context) (*http.Response, error) {
	return f.c.do(ctx, http.MethodGet, "/v1/requests/"+url.PathEscape(f.request)+"/events", nil,
		http.Header{"Accept": {"text/event-stream"}})
}

// errLastEvent stops reading after the last event of a request.
var errLastEvent = errors.New("all events were delivered")

// readConnection reads the events of one connection. An error means that the connection failed, unless f.done is set.
func (f *requestStream) readConnection(resp *http.Response) error {
	defer resp.Body.Close()
	err := readMessages(idleTimeoutBody{resp.Body}, func(m message) error {
		var e wire.Event
		if err := json.Unmarshal(m.data, &e); err != nil {
			return fmt.Errorf("an event: %w", err)
		}
		if e.Type == wire.EventFinished && e.Operation != nil {
			if f.ended[e.Operation.ID] {
				return nil
			}
			f.ended[e.Operation.ID] = true
		}
		if err := f.each(e); err != nil {
			f.done = true
			return err
		}
		if e.Type == wire.EventSettled || e.Type == wire.EventStale {
			f.done = true
			return errLastEvent
		}
		return nil
	})
	switch {
	case errors.Is(err, errLastEvent), errors.Is(err, io.EOF) && !f.c.remote:
		return nil
	}
	return stripURL(err)
}

// Events calls event for every history event after the given one, in order and once, until ctx ends. It reconnects as
// needed. With progress it also calls step with the progress of operations. A *wire.Error with wire.CodeCompacted means
// that events were missed.
func (c *Client) Events(
	ctx context.Context, after uint64, progress bool, event func(wire.HistoryEvent) error, step func(wire.Event) error,
) error {
	path := "/v1/events"
	if progress {
		path += "?progress=true"
	}
	lost := 0
	for {
		err := c.readEvents(ctx, path, &after, func(e wire.HistoryEvent) error { lost = 0; return event(e) }, step)
		var stop *callbackError
		switch {
		case errors.As(err, &stop):
			return stop.err
		case ctx.Err() != nil:
			return ctx.Err()
		case !c.remote || !shouldFailOver(err):
			return err
		}
		if lost++; lost > resumeTries {
			return err
		}
		if err := loop.Sleep(ctx, resumePause); err != nil {
			return err
		}
	}
}

// callbackError wraps an error that the caller's callback returned.
type callbackError struct{ err error }

func (s *callbackError) Error() string { return s.err.Error() }

func (c *Client) readEvents(
	ctx context.Context, path string, after *uint64, event func(wire.HistoryEvent) error, step func(wire.Event) error,
) error {
	resp, err := c.do(ctx, http.MethodGet, path, nil,
		http.Header{"Accept": {"text/event-stream"}, "Last-Event-Id": {strconv.FormatUint(*after, 10)}})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return readMessages(idleTimeoutBody{resp.Body}, func(m message) error {
		if m.name == "history" {
			var e wire.HistoryEvent
			if err := json.Unmarshal(m.data, &e); err != nil {
				return fmt.Errorf("an event: %w", err)
			}
			*after = e.Seq
			if err := event(e); err != nil {
				return &callbackError{err}
			}
			return nil
		}
		var e wire.Event
		if err := json.Unmarshal(m.data, &e); err != nil {
			return fmt.Errorf("an event: %w", err)
		}
		if e.Error != nil {
			return e.Error
		}
		if err := step(e); err != nil {
			return &callbackError{err}
		}
		return nil
	})
}
