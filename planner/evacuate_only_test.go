package planner

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// lostGuest is a guest of evacuationFleet, which is named by its position: a, b, c.
type lostGuest struct{ host, gib, priority int }

// evacuationFleet has hosts of 16 GiB with the guests on them.
func evacuationFleet(t failer, hosts int, guests []lostGuest, change func(*spec.Spec)) (*testFleet, *spec.Spec) {
	s := fleetSpec(hosts)
	for k, g := range guests {
		name := string(rune('a' + k))
		in := inst(name, name)
		in.Host, in.Priority = s.Hosts[g.host-1].Address, g.priority
		s.Instances = append(s.Instances, in)
		s.Flavors = append(s.Flavors,
			spec.Flavor{Address: in.Flavor, Name: name, VCPUs: 1, RAM: spec.MiB(g.gib << 10), Disk: 1024})
	}
	if change != nil {
		change(s)
	}
	w := newTestFleet(t, s)
	w.converge(s)
	s = edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Host = ""
		}
	})
	w.converge(s)
	return w, s
}

// silence takes a host out of reach, and through stages of fencing.
func (w *testFleet) silence(a spec.Address, stages ...state.FenceStage) {
	w.obs.Hosts[a].Reachable = false
	for _, stage := range stages {
		w.must(state.Command{SetFencing: &state.SetFencing{Host: a, URI: w.st.Desired.Index.Hosts[a].URI,
			Version: w.st.HostFencing(a).Version, Epoch: 1, Stage: stage, Evidence: "seen"}})
	}
}

func (w *testFleet) switchOff(a spec.Address) { w.silence(a, state.HostFencing, state.HostFenced) }

// evacuate plans an evacuation and approves it.
func (w *testFleet) evacuate(e plan.Evacuation) *plan.Plan {
	p := Compute(w.st, w.obs, w.now(), plan.Options{Evacuate: &e})
	w.must(state.Command{Approve: &state.Approve{Stack: "default", Base: p.Base, Operations: p.Operations,
		Cancel: p.Cancel, Request: fmt.Sprint("r", w.st.Approvals), Planned: w.st.Index}})
	return p
}

// describeOperations lists the instances and their destinations, with a star for an operation that waits for another.
func describeOperations(p *plan.Plan) string {
	var all []string
	for _, op := range p.Operations {
		all = append(all, op.Instance.Short()+">"+op.To.Short()+strings.Repeat("*", min(1, len(op.After))))
	}
	return strings.Join(all, " ")
}

func allThatIsSaid(p *plan.Plan) string {
	return fmt.Sprint(p.Errors, p.Warnings, p.Unplaced, p.Changes)
}

// alter changes the record of an instance.
func (w *testFleet) alter(a string, change func(*state.Instance)) {
	in, _ := w.st.Instances.Get(a)
	in = new(*in)
	change(in)
	w.st.Instances = w.st.Instances.With(a, in)
}

func TestEvacuationPlans(t *testing.T) {
	one, rivals := []lostGuest{{1, 4, 0}}, []lostGuest{{1, 10, 0}, {2, 10, 5}}
	pend := func(change func([]spec.Instance)) func(*testFleet, *spec.Spec) {
		return func(w *testFleet, s *spec.Spec) {
			w.approve(edit(s, func(s *spec.Spec) { change(s.Instances) }), plan.Options{})
		}
	}
	stop := pend(func(all []spec.Instance) {
		for i := range all {
			all[i].State = spec.Stopped
		}
	})
	for name, c := range map[string]struct {
		guests     []lostGuest
		spec       func(*spec.Spec)
		before     func(*testFleet, *spec.Spec)
		of, to     spec.Address
		want, says string
		withdrawn  int
	}{
		"by priority": {guests: []lostGuest{{1, 4, -1}, {1, 4, 0}, {1, 4, 7}, {2, 8, 0}, {3, 15, 0}},
			want: "c>h2 b>h2", says: "a higher priority come first"},
		"as a whole": {guests: []lostGuest{{1, 4, 2}, {1, 6, 1}, {1, 5, 0}, {2, 10, 0}, {3, 12, 0}},
			want: "a>h3 b>h2"},
		"one fits nowhere": {guests: []lostGuest{{1, 12, 9}, {1, 2, 0}, {2, 8, 0}, {3, 9, 0}},
			want: "b>h2", says: "2 short of memory"},
		"room is made": {guests: []lostGuest{{1, 12, 9}, {1, 4, 0}, {2, 7, 0}, {3, 8, 0}},
			spec: func(s *spec.Spec) { s.Scheduler.MakeRoom = true }, want: "c>h3 a>h2* b>h2*"},
		"another dead host": {guests: rivals, says: "a higher priority",
			before: func(w *testFleet, _ *spec.Spec) { w.switchOff("host.h2") }},
		"a host that is fenced next": {guests: rivals, says: "a higher priority",
			before: func(w *testFleet, _ *spec.Spec) { w.silence("host.h2", state.HostFencing) }},
		"a host that can't be fenced": {guests: rivals, want: "a>h3", before: func(w *testFleet, _ *spec.Spec) {
			w.silence("host.h2", state.HostFencing)
			w.passed = time.Hour
		}},
		"a returning host": {guests: one, want: "a>h3", before: func(w *testFleet, _ *spec.Spec) {
			w.silence("host.h2", state.HostFencing, state.HostReturning)
			w.obs.Hosts["host.h2"].Reachable = true
			if said := allThatIsSaid(w.replan()); !strings.Contains(said, "stage returning") {
				w.t.Fatal(said)
			}
		}},
		"one of an affinity group": {guests: []lostGuest{{1, 1, 0}, {1, 1, 0}}, of: "instance.b", want: "b>h2",
			spec: func(s *spec.Spec) {
				s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.Affinity}}
				s.Instances[0].Group, s.Instances[1].Group = "server_group.g", "server_group.g"
			}},
		"to a host":          {guests: one, to: "h3", want: "a>h3"},
		"to a full host":     {guests: []lostGuest{{1, 4, 0}, {3, 14, 0}}, to: "host.h3", says: "1 short of memory"},
		"to no host":         {guests: one, to: "h9", says: "there is no host"},
		"not fenced":         {guests: rivals, of: "instance.b", says: "novaplan fence h2"},
		"pending operations": {guests: []lostGuest{{1, 4, 0}, {2, 4, 0}}, before: stop, want: "a>h3", withdrawn: 1},
		"a running operation": {guests: one, says: "its stop has to end", before: func(w *testFleet, s *spec.Spec) {
			stop(w, s)
			w.start(w.pending()[0])
			h1 := []spec.Address{"h1"}
			p := Compute(w.st, w.obs, w.now(), plan.Options{Lose: h1, Evacuate: &plan.Evacuation{Of: h1}})
			if p.Summary.Evacuate != 1 {
				w.t.Fatal("fencing would be in vain: ", allThatIsSaid(p))
			}
		}},
		"no wait for a departure": {guests: []lostGuest{{1, 4, 0}, {2, 10, 0}, {2, 3, 0}}, want: "a>h3",
			before: pend(func(all []spec.Instance) { all[1].Host = "host.h3" })},
		"other trouble": {guests: rivals, want: "a>h3",
			before: func(w *testFleet, _ *spec.Spec) { w.obs.Hosts["host.h2"].Domains[0].Power = observed.PowerOff }},
		"local disks": {guests: one, spec: func(s *spec.Spec) { s.Pools[0].Shared = false },
			says: "novaplan unfence h1"},
		"autostart by hand": {guests: one, says: "a second time", before: func(w *testFleet, _ *spec.Spec) {
			w.alter("instance.a", func(in *state.Instance) { in.Autostart = true })
		}},
		"autostart": {guests: one, says: "a second time", before: func(w *testFleet, _ *spec.Spec) {
			w.alter("instance.a", func(in *state.Instance) { in.Found = &state.Found{Autostart: true} })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w, s := evacuationFleet(t, 3, c.guests, c.spec)
			if c.before != nil {
				c.before(w, s)
			}
			w.switchOff("host.h1")
			e := plan.Evacuation{Of: []spec.Address{cmp.Or(c.of, "host.h1")}, To: c.to}
			p := w.evacuate(e)
			if got := describeOperations(p); got != c.want || len(p.Cancel) != c.withdrawn ||
				!strings.Contains(allThatIsSaid(p), c.says) {
				t.Errorf("got %q, withdrawn %v: %s", got, p.Cancel, allThatIsSaid(p))
			}
			if p = w.evacuate(e); len(p.Operations)+len(p.Cancel) > 0 {
				t.Errorf("repeated: %q, withdrawn %v", describeOperations(p), p.Cancel)
			}
			w.run()
		})
	}
}

func TestEvacuationCoversAllStacks(t *testing.T) {
	w, _, _ := sharedFleet(t)
	w.switchOff("host.h1")
	w.switchOff("host.h2")
	rev, _ := w.st.RevisionByNumber(w.st.Head("shop"))
	rev.API = true
	for _, in := range w.st.Part("shop").Instances { // Their owners are trying to reboot them.
		w.st.Objects = w.st.Objects.With(string(in.Address),
			&state.Object{Address: in.Address, Block: state.Block{Instance: &in}, Change: &state.Change{Ask: "reboot"}})
	}
	e := plan.Evacuation{Of: []spec.Address{"host.h1", "host.h2"}}
	if p := Compute(w.st, w.obs, w.now(), plan.Options{Evacuate: &e, Tenant: "shop"}); p.Blocked() == nil {
		t.Error("a tenant may evacuate a host")
	}
	w.evacuate(e)
	w.run()
	if got := w.st.Residents("host.h3"); len(got) != 5 {
		t.Errorf("back: %v", got)
	}
}

// backUp gives an instance a root disk, and records a backup of it that is so many hours old.
func (w *testFleet) backUp(a string, hours int) (b *state.Backup) {
	w.alter(a, func(in *state.Instance) {
		in.Disks = []state.Disk{{Role: "root", Path: "/p/" + a, Bytes: 1 << 30}}
		b = &state.Backup{ID: fmt.Sprint(in.Name, hours), Instance: in.Address, UUID: in.UUID,
			At: w.now().Add(-time.Duration(hours) * time.Hour), Store: state.FolderStore("backups", ""),
			Disks: []state.BackupDisk{{Name: "root", Path: "/p/" + a, Bytes: 1 << 30}}}
	})
	w.st.Backups = w.st.Backups.With(b.ID, b)
	return b
}

func TestRestoreOnHostLoss(t *testing.T) {
	on := func(host spec.Address) state.BackupStore {
		return state.BackupStore{Pool: state.Pool{Path: "/b"}, Host: host}
	}
	for name, c := range map[string]struct {
		spec    func(*spec.Spec)
		backups func(newer, older *state.Backup)
		want    state.Kind
		says    string
	}{
		"the newest": {want: state.RestoreElsewhere, says: "is 2h old"},
		"damaged": {backups: func(b, _ *state.Backup) { b.Damage = "torn" },
			want: state.RestoreElsewhere, says: "is 9h old"},
		"on the dead host": {backups: func(b, _ *state.Backup) { b.Store = on("host.h1") },
			want: state.RestoreElsewhere, says: "is 9h old"},
		"with a copy": {backups: func(b, _ *state.Backup) { b.Store, b.Copies = on("host.h1"), b.Places() },
			want: state.RestoreElsewhere, says: "is 2h old"},
		"its parent is lost": {backups: func(b, old *state.Backup) { b.Parent, old.Store = old.ID, on("host.h1") },
			says: "a9 is on h1"},
		"on a silent host":   {backups: func(b, _ *state.Backup) { b.Store = on("host.h3") }, says: "doesn't answer"},
		"of an earlier life": {backups: func(b, old *state.Backup) { b.UUID, old.UUID = "x", "x" }, says: "no backup"},
		"without the disk": {backups: func(b, old *state.Backup) { b.Disks, old.Disks = nil, nil },
			says: "a2 lacks root"},
		"shared disks": {spec: func(s *spec.Spec) { s.Pools[0].Shared = true }, want: state.Evacuate},
		"protected": {spec: func(s *spec.Spec) { s.Instances[0].Lifecycle.PreventDestroy = true },
			says: "prevent_destroy"},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := evacuationFleet(t, 3, []lostGuest{{1, 1, 0}}, func(s *spec.Spec) {
				s.Pools[0].Shared, s.Instances[0].OnHostLoss = false, spec.LossRestore
				if c.spec != nil {
					c.spec(s)
				}
			})
			if newer, older := w.backUp("instance.a", 2), w.backUp("instance.a", 9); c.backups != nil {
				c.backups(newer, older)
			}
			w.switchOff("host.h1")
			w.silence("host.h3")
			for _, p := range []*plan.Plan{w.replan(), w.evacuate(plan.Evacuation{Of: []spec.Address{"h1"}})} {
				if got := append(p.Operations, state.Operation{})[0].Kind; got != c.want || len(p.Errors) > 0 ||
					!strings.Contains(allThatIsSaid(p), c.says) {
					t.Errorf("got %q: %s", got, allThatIsSaid(p))
				}
			}
		})
	}
}

// canPack reports, by trying everything, whether the sizes fit into the rooms.
func canPack(sizes, rooms []int) bool {
	for i := 0; len(sizes) > 0 && i < len(rooms); i++ {
		left := slices.Clone(rooms)
		left[i] -= sizes[0]
		if left[i] >= 0 && canPack(sizes[1:], left) {
			return true
		}
	}
	return len(sizes) == 0
}

// Whoever stays behind would not fit beside the evacuated guests of at least its priority, however they were placed.
func TestPriorityDecidesWhoComesBack(t *testing.T) {
	tier.Of(t, tier.CI)
	for seed := range uint64(150) {
		r, rooms := rand.New(rand.NewPCG(seed, 0)), []int{16, 16, 16, 16}
		var guests []lostGuest
		for range 12 {
			if g := (lostGuest{1 + r.IntN(4), 1 + r.IntN(7), r.IntN(4)}); g.gib <= rooms[g.host-1] {
				guests, rooms[g.host-1] = append(guests, g), rooms[g.host-1]-g.gib
			}
		}
		w, s := evacuationFleet(t, 4, guests, func(s *spec.Spec) {
			s.Pools[0].Shared = seed%3 > 0
			for i := range s.Instances {
				s.Instances[i].OnHostLoss = spec.LossRestore
			}
		})
		for _, in := range s.Instances {
			w.backUp(string(in.Address), 1)
		}
		e := plan.Evacuation{Of: []spec.Address{"host.h1", "host.h2"}}
		w.checkForecast()
		whatIf := Compute(w.st, w.obs, w.now(), plan.Options{Evacuate: &e, Lose: e.Of})
		w.switchOff("host.h1")
		w.switchOff("host.h2")
		whole, only := w.replan(), w.evacuate(e)
		if describeOperations(whatIf) != describeOperations(only) || len(w.evacuate(e).Operations) > 0 {
			t.Fatalf("seed %d: foreseen %q, planned %q", seed, describeOperations(whatIf), describeOperations(only))
		}
		for _, p := range []*plan.Plan{whole, only} {
			for k, g := range guests {
				sizes, isBack, last := []int{g.gib}, g.host > 2, 9
				for _, op := range p.Operations {
					other := guests[op.Instance.Short()[0]-'a']
					if other.priority > last || len(op.After) > 0 || (op.Kind == state.Evacuate) != s.Pools[0].Shared {
						t.Fatalf("seed %d: %q: %+v", seed, describeOperations(p), op)
					}
					isBack, last = isBack || op.Instance == s.Instances[k].Address, other.priority
					if last >= g.priority {
						sizes = append(sizes, other.gib)
					}
				}
				if !isBack && canPack(sizes, rooms[2:]) {
					t.Fatalf("seed %d: %s stays behind: %q of %v",
						seed, s.Instances[k].Name, describeOperations(p), guests)
				}
			}
		}
		for _, id := range w.pending() {
			if refused := w.start(id); refused != nil {
				t.Fatalf("seed %d: %s", seed, refused.Message)
			}
		}
	}
}
