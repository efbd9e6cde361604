package daemon

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// unavailableRecord is a record that rejects all proposals for a while.
type unavailableRecord struct {
	*cluster.Memory
	until time.Time
	tries int
}

func (r *unavailableRecord) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	r.tries++
	if time.Now().Before(r.until) {
		return state.Result{}, errors.New("no majority")
	}
	return r.Memory.Propose(ctx, c)
}

// No automatic action may run until the configured settings are in a fresh record, however long that takes.
func TestSettingsPrecedeRepairs(t *testing.T) {
	want := &state.Settings{
		AutoApply: state.ApplyNone, Drift: map[string]state.DriftPolicy{"stopped": state.DriftReport},
	}
	for name, reject := range map[string]time.Duration{"at once": 0, "the record takes nothing": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &unavailableRecord{
					Memory: cluster.NewMemoryFrom(state.State{Level: state.Level}, time.Now),
					until:  time.Now().Add(reject),
				}
				begun := time.Now()
				brought := make(chan error, 1)
				b := settingsSeeder{record: r, want: want, by: "test", log: slog.New(slog.DiscardHandler)}
				go func() { brought <- b.seed(t.Context()) }()
				synctest.Wait()
				if len(brought) > 0 && reject > 0 {
					t.Fatal("what wasn't asked for may be done before the settings are there")
				}
				if err := <-brought; err != nil {
					t.Fatal(err)
				}
				if now := r.State().Settings; !now.Same(*want) {
					t.Errorf("%+v", now)
				}
				if took := time.Since(begun); took < reject {
					t.Errorf("after %v", took)
				}
			})
		})
	}
}

// Settings written in the meantime take precedence, and a server that loses leadership stops trying.
func TestSettingsOfTheRecordCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := &state.Settings{CapCount: 2}
		r := &unavailableRecord{Memory: cluster.NewMemory(state.Sim), until: time.Now().Add(time.Hour)}
		b := settingsSeeder{record: r, want: want, by: "test", log: slog.New(slog.DiscardHandler)}
		ctx, deposed := context.WithCancel(t.Context())
		brought := make(chan error, 1)
		go func() { brought <- b.seed(ctx) }()
		synctest.Wait()
		deposed()
		if err := <-brought; !errors.Is(err, context.Canceled) {
			t.Errorf("deposed: %v", err)
		}
		go func() { brought <- b.seed(t.Context()) }()
		synctest.Wait()
		set := state.Settings{AutoApply: state.ApplyAll, CapCount: 3, CapPercent: 5}
		if _, err := r.Memory.Propose(t.Context(),
			state.Command{SetSettings: &state.SetSettings{Settings: set}}); err != nil {
			t.Fatal(err)
		}
		if err := <-brought; err != nil || !r.State().Settings.Same(set) {
			t.Errorf("%v, %+v", err, r.State().Settings)
		}
	})
}

func TestDiffSettings(t *testing.T) {
	want := state.Settings{CapCount: 2, CapPercent: 5, Drift: map[string]state.DriftPolicy{"paused": state.DriftMend}}
	now := state.Settings{
		AutoApply: state.ApplyNone, CapCount: 2, CapPercent: 5,
		Drift: map[string]state.DriftPolicy{"stopped": state.DriftMend},
	}
	if diff := cmp.Diff([]wire.OverriddenSetting{
		{Name: "auto_apply", InForce: "none", Configured: "safe"},
		{Name: "drift paused", InForce: "report", Configured: "mend"},
	}, diffSettings(now, want)); diff != "" { // stopped guests are repaired by default
		t.Error(diff)
	}
}
