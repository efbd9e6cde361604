package attention_test

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// replicate gives the first n guests local disks, and replicas of an age on host b.
func (f *fleet) replicate(n int, age time.Duration) (first *state.Replica) {
	for i := n - 1; i >= 0; i-- {
		f.spec.Instances[i].Replica = &spec.Replica{Interval: 5 * time.Minute}
		in, _ := f.State.Instances.Get(string(f.spec.Instances[i].Address))
		in.Pool.Shared, in.Disks[0].Format = false, "qcow2"
		first = &state.Replica{UUID: in.UUID, Instance: in.Address, Host: "host.b", Since: f.Now.Add(-age),
			Copy: &state.ReplicaCopy{Host: "host.b", At: f.Now.Add(-age),
				Disks: []state.ReplicaDisk{{Of: in.Disks[0].Path, Pool: in.Pool}}}}
		f.State.Replicas = f.State.Replicas.With(in.UUID, first)
	}
	return first
}

func TestReplicasThatAreBehind(t *testing.T) {
	type change = func(*fleet, *state.Replica)
	round := func(s planner.RoundStatus, runs bool) change {
		return func(f *fleet, _ *state.Replica) {
			if runs {
				s.Began = f.Now.Add(-time.Minute)
			}
			f.Rounds = map[string]planner.RoundStatus{f.db.UUID: s}
		}
	}
	backup := func(f *fleet, _ *state.Replica) {
		f.record(state.Operation{ID: "1", Action: state.SnapshotOrBackup, Kind: state.MakeBackup, Phase: state.Running})
		f.State = f.State.Reindex()
	}
	bound := func(f *fleet, _ *state.Replica) { f.spec.Instances[0].Replica.MaxAge = 6 * time.Minute }
	uncopied := func(_ *fleet, r *state.Replica) { r.Copy = nil }
	roll := func(f *fleet, _ *state.Replica) {
		f.Seen.Hosts["host.b"].Reachable = false
		f.State.Roll = &state.Roll{Hosts: []state.RollHost{{Host: state.HostRef{Name: "b"}, Stage: state.RollEmpty}}}
	}
	const excused, day = "excused", 25 * time.Hour
	for name, c := range map[string]struct {
		age     time.Duration
		changes []change
		want    string
	}{
		"a round is late": {14 * time.Minute, nil, ""},
		"behind":          {16 * time.Minute, nil, "has nothing after"},
		"beyond max_age":  {7 * time.Minute, []change{bound, backup}, "fail over unasked; its backup is being read"},
		"failing": {time.Hour, []change{round(planner.RoundStatus{Error: "no space"}, true)},
			"failed: no space"},
		"catching up":       {time.Hour, []change{round(planner.RoundStatus{}, true)}, excused},
		"copied again":      {time.Hour, []change{round(planner.RoundStatus{Full: true}, true)}, "copied whole"},
		"during a backup":   {time.Hour, []change{backup}, excused},
		"an endless backup": {day, []change{backup}, "its backup is being read"},
		"during a roll":     {time.Hour, []change{roll}, "in a roll"},
		"its host is back": {time.Hour, []change{round(planner.RoundStatus{Waits: "silent", AwaitsHost: true}, false)},
			excused},
		"a forgotten roll": {day, []change{roll}, "out of service"},
		"a first copy": {10 * time.Hour, []change{uncopied, round(planner.RoundStatus{Full: true}, true)},
			excused},
		"no first copy": {time.Hour, []change{uncopied}, "no complete copy"},
		"comparisons fail": {0, []change{round(planner.RoundStatus{CompareError: "no room"}, false)},
			"overdue for a comparison with its disks: no room"},
		"a new leader": {time.Hour,
			[]change{func(f *fleet, _ *state.Replica) { delete(f.Seen.Hosts, "host.b") }}, excused},
		"no server": {time.Hour, []change{func(f *fleet, _ *state.Replica) { f.Members = nil }}, "neither a server"},
		"no place": {0, []change{func(f *fleet, r *state.Replica) {
			f.State.Replicas = f.State.Replicas.Without(r.UUID)
		}}, "is on no host"},
	} {
		f := newFleet()
		f.spec.Hosts[0].URI, f.spec.Hosts[1].URI = "b", "a"
		r := f.replicate(1, c.age)
		for _, change := range c.changes {
			change(f, r)
		}
		list, got := attention.Find(f.Input), ""
		if list.IsUndecided(attention.Key{Kind: attention.ReplicaBehind, Subject: string(db)}) {
			got = excused
		}
		for _, item := range list.Items {
			if item.Kind == attention.ReplicaBehind {
				got = item.Problem
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestADeadPartnerIsOneItem(t *testing.T) {
	f := newFleet()
	f.replicate(2, time.Hour)
	f.Seen.Hosts["host.b"].Reachable = false
	if got, want := f.shownTo(scope.Scope{}), "warning host_silent host.b, warning replica_behind host.b"; got != want {
		t.Errorf("operators see %q, want %q", got, want)
	}
	tenant := scope.Scope{Tenant: "shop", Selected: true, Confined: true}
	if got, want := f.shownTo(tenant), "warning replica_behind shop/instance.web"; got != want {
		t.Errorf("the tenant sees %q, want %q", got, want)
	}
}

func TestRoundsAreNoNewVersionOfTheRecord(t *testing.T) {
	f := newFleet()
	r := f.replicate(1, time.Hour)
	f.State.Term = 1
	var versions attention.RecordVersions
	apply := func(st state.State, c state.Command) state.State {
		next, result := state.Apply(st, state.Entry{Index: st.Index + 1, Term: 1, At: f.Now, Command: c})
		if result.Refused != nil {
			t.Fatal(result.Refused)
		}
		return next
	}
	st := apply(f.State.Reindex(), state.Command{SetInventory: &state.SetInventory{Host: "host.b"}})
	before, newer := versions.Of(st), *r.Copy
	f.Now = f.Now.Add(time.Minute)
	newer.At = f.Now
	st = apply(st, state.Command{NoteReplicas: &state.NoteReplicas{
		Epoch: 1, Notes: []state.ReplicaNote{{UUID: r.UUID, Version: r.Version, Copy: &newer}},
	}})
	if got := versions.Of(st); got != before || !st.ReplicaOf(f.db).Copy.At.Equal(f.Now) {
		t.Errorf("after a round, version %d became %d, and the replica is %+v", before, got, st.ReplicaOf(f.db).Copy)
	}
	if st = apply(st, state.Command{SetInventory: &state.SetInventory{Host: "host.a"}}); versions.Of(st) == before {
		t.Error("a new host is no new version")
	}
}
