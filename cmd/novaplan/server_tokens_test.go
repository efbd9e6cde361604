package main

import (
	"context"
	"log/slog"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// countedUses counts entries by token.
type countedUses struct {
	entries map[string]int
	err     error
}

func (*countedUses) State() state.State { return state.State{Level: state.Level} }
func (r *countedUses) UseTokens(_ context.Context, ids []string) error {
	if r.err != nil {
		return r.err
	}
	for _, id := range ids {
		r.entries[id]++
	}
	return nil
}

func TestTokenUseCostsAnEntryAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		record := &countedUses{entries: map[string]int{}, err: cluster.ErrNotLeader}
		uses := newTokenUses(record, slog.New(slog.DiscardHandler))
		request := func(id string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			uses.note(ctx, id)
			<-ctx.Done()
			synctest.Wait()
			uses.run(ctx) // it writes a last time when it is told to end
		}
		request("leaderless")
		record.err = nil
		uses.note(t.Context(), "stream")
		for range 150 {
			request("busy")
		}
		if got := record.entries; got["leaderless"] != 1 || got["stream"] != 3 || got["busy"] != 3 {
			t.Errorf("entries in two and a half hours: %v", got)
		}
	})
}

func TestTokenListPointsOut(t *testing.T) {
	now := time.Now()
	old, end := now.Add(-45*day), now.Add(day)
	for want, token := range map[string]wire.Token{
		`live +never +never ends, unused for 45 days`: {Live: true, Created: old, IdleSince: old},
		`\d +unused for 45 days`:                      {Live: true, Expires: end, LastUsed: old, IdleSince: old},
		`live +[\d :-]+`:                              {Live: true, Expires: end, LastUsed: now, IdleSince: now},
		`live +unknown`:                               {Live: true, Expires: end, Created: old, IdleSince: now},
		`live +unknown +never ends`:                   {Live: true, Created: old},
		`revoked +never`:                              {Revoked: now, Created: old, IdleSince: old},
	} {
		if got := tokenTable([]wire.Token{token}, longUnused); !regexp.MustCompile(want + `\s*$`).MatchString(got) {
			t.Errorf("want %s:\n%s", want, got)
		}
	}
}
