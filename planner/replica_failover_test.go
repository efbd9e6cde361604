package planner

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// failoverFleet has three hosts with local pools. Guest a is on h1, and has a replica on h2 that is 3 hours old, and a
// backup that is 9 hours old.
func failoverFleet(t *testing.T, others []lostGuest, change func(*spec.Spec)) *testFleet {
	w, s := evacuationFleet(t, 3, append([]lostGuest{{1, 4, 0}}, others...), func(s *spec.Spec) {
		s.Pools[0].Shared, s.Instances[0].OnHostLoss = false, spec.LossRestore
	})
	w.backUp("instance.a", 9)
	w.alter("instance.a", func(in *state.Instance) { in.Disks[0].Format = "qcow2" })
	in, _ := w.st.Instances.Get("instance.a")
	w.st.Replicas = w.st.Replicas.With(in.UUID, &state.Replica{UUID: in.UUID, Instance: in.Address, Host: "host.h2",
		Copy: &state.ReplicaCopy{Host: "host.h2", At: w.now().Add(-3 * time.Hour), Disks: []state.ReplicaDisk{
			{Of: in.Disks[0].Path, Pool: in.Pool, Base: "/p/base", Bytes: 1 << 30},
		}}})
	w.st = w.st.Reindex()
	w.st.Desired = state.NewDesired(edit(s, func(s *spec.Spec) {
		s.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		if change != nil {
			change(s)
		}
	}))
	return w
}

// describeReturn says where guest a goes, and with which disks.
func describeReturn(p *plan.Plan) string {
	for _, op := range p.Operations {
		switch {
		case op.Instance != "instance.a" || op.Action != state.Migrate:
		case op.OntoReplica:
			return "replica on " + op.To.Short()
		default:
			return string(op.Kind)
		}
	}
	return ""
}

func TestFailoverToAReplica(t *testing.T) {
	const replica, command = "replica on h2", "`novaplan restore -replica instance.a` starts it on its replica on h2"
	maxAge := func(d time.Duration) func(*spec.Spec) {
		return func(s *spec.Spec) { s.Instances[0].Replica.MaxAge = d }
	}
	fenceSecond := func(w *testFleet) { w.switchOff("host.h2") }
	doubt := func(w *testFleet) {
		in, _ := w.st.Instances.Get("instance.a")
		w.st.ReplicaOf(in).Copy.Disks[0].Doubt = "of a test"
	}
	full := []lostGuest{{2, 14, 0}}
	for name, c := range map[string]struct {
		others     []lostGuest
		spec       func(*spec.Spec)
		before     func(*testFleet)
		want, says string
		refuses    string // a request for the replica
	}{
		"plain": {want: replica, says: "that data is 3h old"},
		"a newer backup": {before: func(w *testFleet) { w.backUp("instance.a", 1) }, want: "restore",
			says: "is 1h old"},
		"a newer backup that is damaged": {before: func(w *testFleet) { w.backUp("instance.a", 1).Damage = "torn" },
			want: replica, says: "a newer backup is of no use"},
		"both hosts are dead": {before: fenceSecond, want: "restore", says: "is fenced", refuses: "is fenced"},
		"a silent partner": {before: func(w *testFleet) { w.silence("host.h2") },
			says: "only on h2, which has its replica but doesn't answer", refuses: "doesn't answer"},
		"a cordoned partner": {spec: func(s *spec.Spec) { s.Hosts[1].Mode = spec.ModeCordon },
			says: "but is cordoned", refuses: "is cordoned"},
		"no memory": {others: full, says: "which has its replica (ram: wants 4096", refuses: "ram: wants"},
		"room is made": {others: full, spec: func(s *spec.Spec) { s.Scheduler.MakeRoom = true },
			want: replica, says: "makes room on h2", refuses: "ram: wants"},
		"no more disk than the replica has": {want: replica, before: func(w *testFleet) {
			w.obs.Hosts["host.h2"].Inventory.Pools = []state.PoolInventory{
				{Path: w.st.Whole().Pools[0].Path, CapacityMiB: 1100, AvailableMiB: 1100},
			}
			w.recordHost("host.h2")
		}},
		"within max_age": {spec: maxAge(4 * time.Hour), want: replica},
		"beyond max_age": {spec: maxAge(time.Hour), says: command},
		"a backup beyond max_age": {spec: maxAge(4 * time.Hour), before: fenceSecond,
			says: "its newest usable backup may lack 9h", refuses: "fenced"},
		"a backup within max_age": {spec: maxAge(2 * time.Hour), want: "restore",
			before: func(w *testFleet) { w.backUp("instance.a", 1) }},
		"fenced long ago": {spec: maxAge(4 * time.Hour), want: replica, says: "is 8h old",
			before: func(w *testFleet) { w.passed = 5 * time.Hour }},
		"last seen long ago": {spec: maxAge(time.Hour), want: replica,
			before: func(w *testFleet) { w.obs.Hosts["host.h1"].LastSeen = w.now().Add(-150 * time.Minute) }},
		"wait":    {spec: func(s *spec.Spec) { s.Instances[0].OnHostLoss = spec.LossWait }, says: command},
		"rebuild": {spec: func(s *spec.Spec) { s.Instances[0].OnHostLoss = spec.LossRebuild }, says: command},
		"protected": {spec: func(s *spec.Spec) { s.Instances[0].Lifecycle.PreventDestroy = true },
			want: replica},
		"protected, and a newer backup": {spec: func(s *spec.Spec) { s.Instances[0].Locked = "production" },
			before: func(w *testFleet) { w.backUp("instance.a", 1) }, want: replica, says: "a newer backup is of no use"},
		"in doubt": {before: doubt, says: "whose data is 3h old, although the replica of its root disk is in doubt"},
		"in doubt, and a newer backup": {before: func(w *testFleet) { doubt(w); w.backUp("instance.a", 1) },
			want: "restore"},
		"pinned elsewhere": {spec: func(s *spec.Spec) { s.Instances[0].Host = "host.h3" },
			says: "but its replica is on h2", refuses: "but its replica is on h2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := failoverFleet(t, c.others, c.spec)
			if w.switchOff("host.h1"); c.before != nil {
				c.before(w)
			}
			w.alter("instance.a", func(in *state.Instance) { in.Disks[0].Format = "qcow2" })
			asked := Compute(w.st, w.obs, w.now(),
				plan.Options{Asks: []plan.Ask{{Action: plan.AskRestore, Instance: "instance.a", Replica: true}}})
			if (describeReturn(asked) == replica) != (c.refuses == "") ||
				!strings.Contains(allThatIsSaid(asked), c.refuses) {
				t.Errorf("on request it gets %q: %s", describeReturn(asked), allThatIsSaid(asked))
			}
			for _, p := range []*plan.Plan{w.replan(), w.evacuate(plan.Evacuation{Of: []spec.Address{"h1"}})} {
				if describeReturn(p) != c.want || !strings.Contains(allThatIsSaid(p), c.says) {
					t.Errorf("got %q: %s", describeReturn(p), allThatIsSaid(p))
				}
			}
			if ids := w.pending(); len(ids) > 0 && w.start(ids[0]) != nil {
				t.Error(w.start(ids[0]).Message)
			}
		})
	}
}

func TestRestoreBesideAReplica(t *testing.T) {
	w := failoverFleet(t, nil, nil)
	says := func(ask plan.Ask, want string) {
		t.Helper()
		ask.Action, ask.Instance = plan.AskRestore, "instance.a"
		got := allThatIsSaid(Compute(w.st, w.obs, w.now(), plan.Options{Asks: []plan.Ask{ask}}))
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
	says(plan.Ask{Replica: true}, "whose host is fenced, and h1 is not")
	w.switchOff("host.h1")
	says(plan.Ask{}, "has a replica, which a restore from a backup gives up")
}

func TestCapacityKnowsReplicas(t *testing.T) {
	for _, c := range []struct {
		others           []lostGuest
		survival, output string
	}{
		{nil, "[] 1", "instance.a 0 on-replica h2 on its replica, which is 3h old"},
		{[]lostGuest{{2, 14, 0}}, "[h1] 1", "no-room  instance.a can come back only on h2"}, // h3 is empty.
	} {
		w := failoverFleet(t, c.others, nil)
		if s := CapacityOf(w.st, w.obs, "").Survival; fmt.Sprint(s.Failing, s.OnReplica) != c.survival {
			t.Errorf("got %+v, want %s", s, c.survival)
		}
		if got := fmt.Sprint(FailoverOf(w.st, w.obs, w.now(), plan.FailoverOptions{})); !strings.Contains(got, c.output) {
			t.Errorf("got %s, want %q", got, c.output)
		}
	}
}
