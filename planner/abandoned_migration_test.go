package planner

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// recordWith is a record of instance.a on host.h1 with operations on it, one minute after the other.
func recordWith(generation uint64, ops ...state.Operation) (state.State, *state.Instance) {
	var st state.State
	in := &state.Instance{Address: "instance.a", Host: "host.h1", Generation: generation, Phase: state.Active}
	st.Instances = st.Instances.With(string(in.Address), in)
	for i := range ops {
		op := &ops[i]
		op.ID, op.Instance = "1-"+string(rune('1'+i)), in.Address
		if op.Phase != state.Cancelled {
			op.Started = testTime.Add(time.Duration(i) * time.Minute)
		}
		op.Ended = testTime.Add(time.Duration(i)*time.Minute + time.Second)
		st.Operations = st.Operations.With(op.ID, op)
		st = st.Reindex()
	}
	return st, in
}

func migration(phase state.Phase, from, to spec.Address, tried ...spec.Address) state.Operation {
	return state.Operation{Action: state.Migrate, Phase: phase, From: from, To: to, Tried: tried}
}

// A migration that never started has no abandoned destination. A successful one has only those of its earlier attempts.
func TestAbandonedMigrationTo(t *testing.T) {
	for name, c := range map[string]struct {
		op   state.Operation
		want []spec.Address
	}{
		"failed": {migration(state.Failed, "host.h1", "host.h3", "host.h2"),
			[]spec.Address{"host.h2", "host.h3"}},
		"revoked":         {migration(state.Revoked, "host.h1", "host.h3"), []spec.Address{"host.h3"}},
		"never begun":     {migration(state.Cancelled, "host.h1", "host.h3"), nil},
		"done":            {migration(state.Done, "host.h1", "host.h3"), nil},
		"done in the end": {migration(state.Done, "host.h1", "host.h3", "host.h2"), []spec.Address{"host.h2"}},
		"from elsewhere":  {migration(state.Failed, "host.h2", "host.h3"), nil},
		"under way":       {migration(state.Running, "host.h1", "host.h3"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			st, in := recordWith(2, c.op)
			if got := AbandonedDestinations(st, in); !slices.Equal(got, c.want) {
				t.Errorf("given up to %v, want %v", got, c.want)
			}
		})
	}
}

// A domain delivered by an abandoned migration is one generation ahead of the record at that time. Only later
// operations can explain a higher generation in the record.
func TestMigratedLate(t *testing.T) {
	failed := migration(state.Failed, "host.h1", "host.h2")
	redefined := state.Operation{Action: state.Redefine, Phase: state.Done}
	for name, c := range map[string]struct {
		ops    []state.Operation
		record uint64
		late   []uint64
	}{
		"nothing since":    {[]state.Operation{failed}, 4, []uint64{5}},
		"redefined since":  {[]state.Operation{failed, redefined}, 5, []uint64{5}},
		"confirmed since":  {[]state.Operation{failed, {Action: state.Confirm, Phase: state.Done}}, 5, []uint64{5}},
		"redefined twice":  {[]state.Operation{failed, redefined, redefined}, 6, []uint64{5}},
		"redefined before": {[]state.Operation{redefined, failed}, 5, []uint64{6}},
		"in between two":   {[]state.Operation{failed, redefined, failed}, 5, []uint64{5, 6}},
		"away and back": {[]state.Operation{failed, migration(state.Done, "host.h1", "host.h3"),
			migration(state.Done, "host.h3", "host.h1")}, 6, []uint64{5}},
		"then it went well": {[]state.Operation{migration(state.Done, "host.h1", "host.h3", "host.h2"),
			migration(state.Done, "host.h3", "host.h1")}, 6, []uint64{5}},
		"nothing was given up": {[]state.Operation{redefined}, 5, nil},
	} {
		t.Run(name, func(t *testing.T) {
			st, in := recordWith(c.record, c.ops...)
			for g := range c.record + 3 {
				if got := MigratedLate(st, in, "host.h2", g); got != slices.Contains(c.late, g) {
					t.Errorf("generation %d: %v", g, got)
				}
			}
		})
	}
}
