package api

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

// sseContentType is the media type of server-sent events.
const sseContentType = "text/event-stream"

// sseKeepAlive is how often a stream must be pinged, because proxies cut silent connections.
const sseKeepAlive = 15 * time.Second

// sseStream writes server-sent events to one client. It isn't safe for concurrent use.
type sseStream struct {
	w     http.ResponseWriter
	rc    *http.ResponseController
	ended map[string]bool // ids of the operations whose end was sent
}

// newSSEStream writes the header of an event stream to w.
func newSSEStream(w http.ResponseWriter) *sseStream {
	w.Header().Set("Content-Type", sseContentType)
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusOK)
	return &sseStream{w: w, rc: http.NewResponseController(w), ended: map[string]bool{}}
}

// Put buffers one event until the next Flush; an id of 0 is omitted. Write errors are ignored: when the client
// disconnects, the request's context ends and the work continues.
func (s *sseStream) Put(name string, id uint64, v any) {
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
func (s *sseStream) Flush() { _ = s.rc.Flush() }

// Ping sends an empty comment, which keeps the connection alive.
func (s *sseStream) Ping() {
	_, _ = fmt.Fprint(s.w, ": \n\n")
	_ = s.rc.Flush()
}

// Send sends an event at once. An event without a time gets the current one.
func (s *sseStream) Send(e wire.Event) {
	s.buffer(e)
	s.Flush()
}

// buffer is Send without the flush.
func (s *sseStream) buffer(e wire.Event) {
	if e.At.IsZero() {
		e.At = time.Now().UTC()
	}
	s.Put(string(e.Type), 0, e)
}

// Fail sends err as the last event of the stream.
func (s *sseStream) Fail(err error) {
	s.Send(wire.Event{Type: wire.EventError, Error: problem.AsError(err)})
}

func (s *sseStream) putProgress(p *planner.Progress) {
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
func (s *sseStream) PutFinished(e *wire.Event) {
	if !s.ended[e.Operation.ID] {
		s.ended[e.Operation.ID], e.Type = true, wire.EventFinished
		s.buffer(*e)
	}
}

// Drain buffers the progress that has already arrived, without waiting for more.
func (s *sseStream) Drain(progress <-chan planner.Progress) {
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
