package auditlog

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/internal/task"
)

// interval is the time between two looks at the record.
const interval = 250 * time.Millisecond

// maxMessage keeps a line within one datagram, even if every byte is escaped. A line that syslog can't take would hold
// up all later ones.
const maxMessage = 16 << 10

// Follower writes each event of a record to a sink as a line of JSON, in order and at least once.
type Follower struct {
	Record func() state.State
	Sink   Sink
	// CursorFile stores the position of the last written event. Without the file, all that the history has is written
	// again.
	CursorFile string
	Log        *slog.Logger

	written cursor
}

// cursor is a version of the record. Unlike the number of its last event, its index grows when an archive is restored.
type cursor struct {
	Index uint64 `json:"index"`
	Event uint64 `json:"event"`
}

// Run follows the record until ctx ends. While the sink fails, the events wait in the history.
func (f *Follower) Run(ctx context.Context) {
	if text, err := os.ReadFile(f.CursorFile); err != nil || json.Unmarshal(text, &f.written) != nil {
		f.written = cursor{}
	}
	for failing := false; ctx.Err() == nil; {
		_ = loop.Sleep(ctx, interval)
		task.Begin(ctx)
		err := f.catchUp(f.Record())
		task.Report(ctx, err)
		if err != nil && !failing {
			f.Log.Error("the audit log can't be written; trying again", "error", err)
		} else if err == nil && failing {
			f.Log.Info("the audit log is written again")
		}
		failing = err != nil
	}
}

func (f *Follower) catchUp(st state.State) error {
	if st.Index <= f.written.Index {
		return nil
	}
	after := f.written.Event
	if last, kept := st.Event(after); st.LastEvent < after || kept && last.Index > f.written.Index {
		after = lastEventAt(st, f.written.Index) // A restored record uses numbers again.
	}
	if after == st.LastEvent {
		return nil
	}
	if err := f.Sink(linesAfter(st, after)); err != nil {
		return err
	}
	f.written = cursor{Index: st.Index, Event: st.LastEvent}
	text, err := json.Marshal(f.written)
	if err != nil {
		return err
	}
	return os.WriteFile(f.CursorFile, text, 0o600)
}

// lastEventAt returns the number of the last event that is not newer than an index.
func lastEventAt(st state.State, index uint64) (seq uint64) {
	for e := range st.EventsAfter(0) {
		if e.Index > index {
			break
		}
		seq = e.Seq
	}
	return seq
}

// linesAfter yields the events that follow a number. A line of kind "gap" replaces events that the history has lost.
func linesAfter(st state.State, after uint64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		put := func(e wire.HistoryEvent) bool {
			if len(e.Message) > maxMessage {
				e.Message = strings.ToValidUTF8(e.Message[:maxMessage], "") + "..."
			}
			line, _ := json.Marshal(e) // Strings, numbers and the record's times always encode.
			return yield(append(line, '\n'))
		}
		for e := range st.EventsAfter(after) {
			if e.Seq > after+1 && !put(wire.HistoryEvent{Seq: e.Seq - 1, At: e.At, Kind: "gap",
				Message: fmt.Sprintf("events %d to %d left the history before they were written", after+1, e.Seq-1)}) {
				return
			}
			if !put(history.ToWire(e)) {
				return
			}
			after = e.Seq
		}
	}
}
