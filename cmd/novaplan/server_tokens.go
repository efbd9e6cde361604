package main

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

const (
	// tokenUseGrain is how exactly the record knows the last use of a token. A busy token costs one entry in that time.
	tokenUseGrain = time.Hour
	// tokenUsePause is how long uses are gathered before they are written together.
	tokenUsePause = time.Second
	tokenUseWait  = 2 * time.Second
)

// tokenRecord is where uses of tokens are kept.
type tokenRecord interface {
	State() state.State
	UseTokens(ctx context.Context, ids []string) error
}

// tokenUses brings into the record which tokens this member has let in. No request waits for that.
type tokenUses struct {
	record tokenRecord
	log    *slog.Logger
	// written is when each token was written last, by our own clock, so that a clock that differs from the record's
	// causes no flood of entries. Only flush touches it.
	written map[string]time.Time

	mu   sync.Mutex
	open map[string]int // requests under way by token; an entry stays at 0 until its use is on record
}

func newTokenUses(record tokenRecord, log *slog.Logger) *tokenUses {
	return &tokenUses{record: record, log: log, written: map[string]time.Time{}, open: map[string]int{}}
}

// note counts a token as in use until its request ends: a stream of events may last for months.
func (u *tokenUses) note(request context.Context, id string) {
	u.add(id, 1)
	context.AfterFunc(request, func() { u.add(id, -1) })
}

func (u *tokenUses) add(id string, requests int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.open[id] += requests
}

// run writes uses until ctx ends, and then a last time.
func (u *tokenUses) run(ctx context.Context) {
	for more := true; more; {
		more = pause(ctx, tokenUsePause) == nil
		u.flush(context.WithoutCancel(ctx))
	}
}

// take returns the tokens that were in use since it was called last.
func (u *tokenUses) take() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := slices.Sorted(maps.Keys(u.open))
	maps.DeleteFunc(u.open, func(_ string, requests int) bool { return requests == 0 })
	return ids
}

// flush writes the uses that are news. What can't be written is kept for the next time.
func (u *tokenUses) flush(ctx context.Context) {
	st := u.record.State()
	if st.Level < state.LevelContent {
		return
	}
	recent := func(at time.Time) bool { return time.Since(at).Abs() < tokenUseGrain }
	maps.DeleteFunc(u.written, func(_ string, at time.Time) bool { return !recent(at) })
	ids := slices.DeleteFunc(u.take(), func(id string) bool {
		token, known := st.Tokens.Get(id)
		return known && recent(token.Used) || recent(u.written[id])
	})
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, tokenUseWait)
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
