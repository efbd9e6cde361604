package api_test

import (
	"sync"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// BenchmarkWatchers reports how many events reach clients per second when 100 follow the history over connections of
// their own, each event told to each of them: delivered-events/s, and events/s of the history.
func BenchmarkWatchers(b *testing.B) {
	const watchers, burst = 100, 200
	h := newFixture(b)
	begin := h.rec.State().LastEvent
	var heard sync.WaitGroup // what is on its way
	for range watchers {
		c := h.as(state.Viewer)
		go func() {
			_ = c.Events(b.Context(), begin, false, func(wire.HistoryEvent) error { heard.Done(); return nil }, nil)
		}()
	}
	n := 0
	tell := func() {
		heard.Add(watchers * burst)
		for range burst {
			h.note(n)
			n++
		}
		heard.Wait()
	}
	tell() // everybody is connected
	n = 0
	for b.Loop() {
		tell()
	}
	b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "events/s")
	b.ReportMetric(float64(n*watchers)/b.Elapsed().Seconds(), "delivered-events/s")
}
