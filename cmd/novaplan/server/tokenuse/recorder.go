package tokenuse

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
)

const day = 24 * time.Hour

// LongUnused is after how long a token that nobody uses is pointed out.
const LongUnused = 30 * day

const (
	// Resolution is how exactly the record knows the last use of a token. A busy token costs one entry in that time.
	Resolution = time.Hour
	// flushInterval is how long uses are gathered before they are written together.
	flushInterval = time.Second
	flushTimeout  = 2 * time.Second
)

// Record is where uses of tokens are kept.
type Record interface {
	State() state.State
	UseTokens(ctx context.Context, ids []string) error
}

// Recorder brings into the record which tokens this member has let in. No request waits for that.
type Recorder struct {
	record Record
	log    *slog.Logger
	// written is when each token was written last, by our own clock, so that a clock that differs from the record's
	// causes no flood of entries. Only flush touches it.
	written map[string]time.Time

	mu   sync.Mutex
	open map[string]int // requests under way by token; an entry stays at 0 until its use is on record
}

func NewRecorder(record Record, log *slog.Logger) *Recorder {
	return &Recorder{record: record, log: log, written: map[string]time.Time{}, open: map[string]int{}}
}

// Track counts a token as in use until its request ends: a stream of events may last for months.
func (u *Recorder) Track(request context.Context, id string) {
	u.add(id, 1)
	context.AfterFunc(request, func() { u.add(id, -1) })
}

func (u *Recorder) add(id string, requests int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.open[id] += requests
}

// Run writes uses until ctx ends, and then a last time.
func (u *Recorder) Run(ctx context.Context) {
	for more := true; more; {
		more = loop.Sleep(ctx, flushInterval) == nil
		u.flush(context.WithoutCancel(ctx))
	}
}

// take returns the tokens that were in use since it was called last.
func (u *Recorder) take() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := slices.Sorted(maps.Keys(u.open))
	maps.DeleteFunc(u.open, func(_ string, requests int) bool { return requests == 0 })
	return ids
}

// flush writes the uses that are news. What can't be written is kept for the next time.
func (u *Recorder) flush(ctx context.Context) {
	st := u.record.State()
	if st.Level < state.LevelContent {
		return
	}
	recent := func(at time.Time) bool { return time.Since(at).Abs() < Resolution }
	maps.DeleteFunc(u.written, func(_ string, at time.Time) bool { return !recent(at) })
	ids := slices.DeleteFunc(u.take(), func(id string) bool {
		token, known := st.Tokens.Get(id)
		return known && recent(token.Used) || recent(u.written[id])
	})
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if err := u.record.UseTokens(ctx, ids); err != nil {
		u.log.Debug("the use of tokens is recorded later", "error", err)
		for _, id := range ids {
			u.add(id, 0)
		}
		return
	}
	for _, id := range ids {
		u.written[id] = time.Now()
	}
}
