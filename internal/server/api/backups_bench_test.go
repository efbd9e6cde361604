package api_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// BenchmarkAgedFleet measures status and one night of backups for 2,000 guests on simulated hosts, with one night and
// with a year behind them. The earlier backups have no files, so the night makes full copies and prunes nothing: it
// shows what the size of the record costs. With -short the fleet has 200 guests.
func BenchmarkAgedFleet(b *testing.B) {
	guests := 2000
	if testing.Short() {
		guests = 200
	}
	for _, nights := range []int{1, 365} {
		b.Run(fmt.Sprintf("nights=%d", nights), func(b *testing.B) {
			h := newBackedUpFleet(b, guests).aged(nights)
			b.Run("status", func(b *testing.B) { benchmarkStatus(b, h, wire.BackupFilter{None: true, NoSnapshots: true}) })
			b.Run("status-of-one", func(b *testing.B) { benchmarkStatus(b, h, wire.BackupFilter{Of: []string{"vm-7"}}) })
			b.Run("status-of-all", func(b *testing.B) { benchmarkStatus(b, h, wire.BackupFilter{}) })
			b.Run("night", func(b *testing.B) {
				for b.Loop() {
					if h == nil { // A fleet has its night only once.
						b.StopTimer()
						h = newBackedUpFleet(b, guests).aged(nights)
						b.StartTimer()
					}
					b.ReportMetric(float64(h.rec.State().Backups.Len()), "backups-before")
					runNight(b, h)
					h = nil
				}
			})
		})
	}
}

// newBackedUpFleet returns a fleet with 40 guests on each host, which have the manual's rules for backups.
func newBackedUpFleet(b *testing.B, guests int) *fixture {
	h, s := newFixture(b), fleet(guests, "")
	for i := len(s.Hosts); i < guests/40; i++ {
		name := fmt.Sprintf("kvm%d", i+1)
		s.Hosts = append(s.Hosts, spec.Host{
			Address: spec.NewAddress("host", name), Name: name, URI: "sim://" + name, Mode: spec.ModeActive,
		})
	}
	for i := range s.Instances {
		s.Instances[i].Backup = manualsRules()
	}
	h.apply(h.as(state.Operator), h.encoded(s), "build")
	if built := h.rec.State().Instances.Len(); built != guests {
		b.Fatalf("%d guests were built", built)
	}
	return h
}

// benchmarkStatus measures server and client together, and reports the size of the response before compression.
func benchmarkStatus(b *testing.B, h *fixture, filter wire.BackupFilter) {
	_, text := h.raw(state.Viewer, "GET", "/v1/status", nil, http.Header{wire.BackupsHeader: {filter.String()}})
	c := h.as(state.Viewer).WithBackups(filter)
	for b.Loop() {
		if _, err := c.Status(b.Context(), wire.StatusRequest{}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(text)), "response-bytes")
}

// runNight lets the controller make the backups that are due, which is one of each guest.
func runNight(b *testing.B, h *fixture) {
	before := h.rec.State()
	ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
	ended := make(chan error, 1)
	go func() { ended <- h.ctl.RunDriftController(ctx, driftcontrol.Options{}) }()
	defer func() {
		cancel()
		<-ended
	}()
	for {
		changes, st := h.rec.Changes(), h.rec.State()
		if e, ok := st.Event(st.LastEvent); ok && e.Outcome == state.OutcomeBackupFailed {
			b.Fatal(e.Message)
		}
		if st.Backups.Len() >= before.Backups.Len()+before.Instances.Len() {
			b.ReportMetric(float64(st.Approvals-before.Approvals), "plans")
			return
		}
		select {
		case <-changes:
		case <-ctx.Done():
			b.Fatalf("the night ended after %d backups", st.Backups.Len()-before.Backups.Len())
		}
	}
}
