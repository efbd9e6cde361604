package tokenuse

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster"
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
		uses := NewRecorder(record, slog.New(slog.DiscardHandler))
		request := func(id string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			uses.Track(ctx, id)
			<-ctx.Done()
			synctest.Wait()
			uses.Run(ctx) // flushes once more when cancelled
		}
		request("leaderless")
		record.err = nil
		uses.Track(t.Context(), "stream")
		for range 150 {
			request("busy")
		}
		if got := record.entries; got["leaderless"] != 1 || got["stream"] != 3 || got["busy"] != 3 {
			t.Errorf("entries in two and a half hours: %v", got)
		}
	})
}
