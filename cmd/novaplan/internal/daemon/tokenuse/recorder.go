package tokenuse

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
)

const day = 24 * time.Hour

// LongUnused is the idle time after which listings and metrics point a token out.
const LongUnused = 30 * day

const (
	// Resolution is the precision of a token's recorded last use. A busy token costs one log entry per period.
	Resolution = time.Hour
	// flushInterval is how long uses are gathered before they are written together.
	flushInterval = time.Second
	flushTimeout  = 2 * time.Second
)

// Record is the part of a cluster node that a Recorder needs.
type Record interface {
	State() state.State
	UseTokens(ctx context.Context, ids []string) error
}

// Recorder writes to the record which tokens this member has accepted. Requests never wait for it.
type Recorder struct {
	record Record
	log    *slog.Logger
	// written holds the local time of each token's last write, so that clock skew cannot cause a flood of entries. Only
	// flush uses it.
	written map[string]time.Time

	mu   sync.Mutex
	open map[string]int // requests in flight by token; an entry stays at 0 until it is written
}

// NewRecorder returns a recorder. It writes nothing until Run is called.
func NewRecorder(record Record, log *slog.Logger) *Recorder {
	return &Recorder{record: record, log: log, written: map[string]time.Time{}, open: map[string]int{}}
}

// Track counts a token as in use until its request ends: a stream of events may last for months.
func (r *Recorder) Track(request context.Context, id string) {
	r.add(id, 1)
	context.AfterFunc(request, func() { r.add(id, -1) })
}

func (r *Recorder) add(id string, requests int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[id] += requests
}

// Run writes uses until ctx ends, and then a last time.
func (r *Recorder) Run(ctx context.Context) {
	for more := true; more; {
		more = loop.Sleep(ctx, flushInterval) == nil
		r.flush(context.WithoutCancel(ctx))
	}
}

// take returns the tokens that were in use since it was called last.
func (r *Recorder) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := slices.Sorted(maps.Keys(r.open))
	maps.DeleteFunc(r.open, func(_ string, requests int) bool { return requests == 0 })
	return ids
}

// flush writes the uses that were not recorded recently. After a failure they are kept for the next call.
func (r *Recorder) flush(ctx context.Context) {
	st := r.record.State()
	recent := func(at time.Time) bool { return time.Since(at).Abs() < Resolution }
	maps.DeleteFunc(r.written, func(_ string, at time.Time) bool { return !recent(at) })
	ids := slices.DeleteFunc(r.take(), func(id string) bool {
		token, known := st.Tokens.Get(id)
		return known && recent(token.Used) || recent(r.written[id])
	})
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	err := r.record.UseTokens(ctx, ids)
	task.Report(ctx, err)
	if err != nil {
		r.log.Debug("the use of tokens is recorded later", "error", err)
		for _, id := range ids {
			r.add(id, 0)
		}
		return
	}
	for _, id := range ids {
		r.written[id] = time.Now()
	}
}
