package history

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

func TestOlderPagesAreReadAsNeeded(t *testing.T) {
	const newest = 3 * PageSize
	read := func(_ context.Context, before uint64, limit int) (*wire.History, error) {
		before = cmp.Or(before, newest+1)
		h := &wire.History{Newest: newest, More: before > uint64(limit)+1}
		for seq := before - uint64(limit); seq < before; seq++ {
			h.Events = append(h.Events, wire.HistoryEvent{Seq: seq})
		}
		h.Events[5].Address = "instance.rare"
		return h, nil
	}
	wantPages := func(pages int) func(*wire.History, error) {
		return func(h *wire.History, err error) {
			t.Helper()
			if err != nil || len(h.Events) != pages*PageSize || h.More != (pages < 3) {
				t.Fatalf("want %d pages: %v", pages, err)
			}
			for i, e := range h.Events {
				if e.Seq != uint64(newest-len(h.Events)+i+1) {
					t.Fatalf("event %d is at %d", e.Seq, i)
				}
			}
		}
	}
	wantPages(1)(ReadNewest(t.Context(), read, "", 100))
	wantPages(2)(ReadNewest(t.Context(), read, "instance.rare", 2))
	wantPages(3)(ReadNewest(t.Context(), read, "instance.rare", 100))
	wantPages(1)(ReadAfter(t.Context(), read, 2*PageSize))
	wantPages(2)(ReadAfter(t.Context(), read, 2*PageSize-1))
}

func TestAPageReachesAcrossGaps(t *testing.T) {
	var st state.State
	for _, seq := range []uint64{3, 4, 90, 98, 99, 100} {
		st.History = st.History.With(fmt.Sprintf("%020d", seq), &state.Event{Seq: seq})
	}
	for count, want := range map[int]uint64{2: 97, 3: 89, 4: 3, 6: 0} {
		if got := StartOfNewest(st, 99, count); got != want {
			t.Errorf("%d events follow %d, want %d", count, got, want)
		}
	}
}
