package sse

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/planner"
)

// ContentType is the media type of server-sent events.
const ContentType = "text/event-stream"

// KeepAlive is how often a stream must be pinged, because proxies cut silent connections.
const KeepAlive = 15 * time.Second

// Stream writes server-sent events to one client. It isn't safe for concurrent use.
type Stream struct {
	w     http.ResponseWriter
	rc    *http.ResponseController
	ended map[string]bool // ids of the operations whose end was sent
}

// NewStream writes the header of an event stream to w.
func NewStream(w http.ResponseWriter) *Stream {
	w.Header().Set("Content-Type", ContentType)
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	return &Stream{w: w, rc: http.NewResponseController(w), ended: map[string]bool{}}
}

// Put buffers one event until the next Flush; an id of 0 is omitted. Write errors are ignored: when the client
// disconnects, the request's context ends and the work continues.
func (s *Stream) Put(name string, id uint64, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		return // wire types always encode
	}
	text := "event: " + name + "\n"
	if id > 0 {
		text += "id: " + strconv.FormatUint(id, 10) + "\n"
	}
	_, _ = fmt.Fprintf(s.w, "%sdata: %s\n\n", text, data)
}

// Flush sends the buffered events.
func (s *Stream) Flush() { _ = s.rc.Flush() }

// Ping sends an empty comment, which keeps the connection alive.
func (s *Stream) Ping() {
	_, _ = fmt.Fprint(s.w, ": \n\n")
	_ = s.rc.Flush()
}

// Send sends an event at once. An event without a time gets the current one.
func (s *Stream) Send(e wire.Event) {
	s.buffer(e)
	s.Flush()
}

// buffer is Send without the flush.
func (s *Stream) buffer(e wire.Event) {
	if e.At.IsZero() {
		e.At = time.Now().UTC()
	}
	s.Put(string(e.Type), 0, e)
}

// Fail sends err as the last event of the stream.
func (s *Stream) Fail(err error) {
	s.Send(wire.Event{Type: wire.EventError, Error: problem.AsError(err)})
}

func (s *Stream) putProgress(p *planner.Progress) {
	e := convert.FromProgress(p)
	if p.Operation.Phase.Final() {
		s.PutFinished(&e)
		return
	}
	if !s.ended[e.Operation.ID] {
		s.buffer(e)
	}
}

// PutFinished buffers e as the end of its operation, unless that end was sent before.
func (s *Stream) PutFinished(e *wire.Event) {
	if !s.ended[e.Operation.ID] {
		s.ended[e.Operation.ID], e.Type = true, wire.EventFinished
		s.buffer(*e)
	}
}

// Drain buffers the progress that has already arrived, without waiting for more.
func (s *Stream) Drain(progress <-chan planner.Progress) {
	for {
		select {
		case p, ok := <-progress:
			if !ok {
				return
			}
			s.putProgress(&p)
		default:
			return
		}
	}
}
