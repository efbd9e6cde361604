package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func countCodes(messages []plan.Message) map[string]int {
	n := map[string]int{}
	for _, m := range messages {
		n[m.Code]++
	}
	return n
}

// TestNothingNewWhileAHostIsUnread: an unrecorded instance may be running on a host that no takeover has read, so it
// isn't created and no address is allocated. Work on recorded instances continues.
func TestNothingNewWhileAHostIsUnread(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 2)...)
	for _, tc := range []struct {
		name           string
		seen           *observed.Host
		creates, error int
	}{
		{"silent", &observed.Host{Error: "no answer"}, 0, 3},
		{"not looked at", nil, 0, 3},
		{"it answers, and has a guest of the cluster before", &observed.Host{Reachable: true, Claimed: true,
			Domains: []observed.Domain{{UUID: "u", Cluster: "other", Address: "instance.db"}}}, 0, 2},
		{"it answers, and has a guest that the record doesn't know", &observed.Host{Reachable: true, Claimed: true,
			Domains: []observed.Domain{{UUID: "u", Cluster: testCluster, Address: "instance.db"}}}, 0, 2},
		{"it answers and is empty", &observed.Host{Reachable: true, Claimed: true}, 3, 0},
		{"it answers, and has somebody's domain", &observed.Host{Reachable: true, Claimed: true,
			Domains: []observed.Domain{{UUID: "u", Name: "own"}}}, 3, 0},
	} {
		w := newTestFleet(t, s)
		w.converge(s)
		w.must(state.Command{Survey: &state.Survey{Unread: []spec.Address{"host.h3"}}})
		if tc.seen != nil {
			tc.seen.Inventory = w.obs.Hosts["host.h3"].Inventory
		}
		w.obs.Hosts["host.h3"] = tc.seen
		if tc.seen == nil {
			delete(w.obs.Hosts, "host.h3")
		}
		p := w.plan(edit(s, func(s *spec.Spec) {
			s.Instances = append(s.Instances[1:], inst("db", "small"), inst("late", "small"), inst("later", "small"))
			s.Instances[2].Locked = "no rename"
		}), plan.Options{})
		if p.Summary.Create != tc.creates || countCodes(p.Errors)[plan.CodeUnread] != tc.error || p.Summary.Terminate != 1 {
			t.Errorf("%s: %+v\n%+v", tc.name, p.Summary, p.Errors)
		}
		if want := min(1, tc.error); countCodes(p.Warnings)[plan.CodeHostUnread] != want {
			t.Errorf("%s: warnings %+v, want %d about the host", tc.name, p.Warnings, want)
		}
	}
}

// TestWhatTheRecordSawEndMayComeAgain recreates an instance known to be terminated, with the fixed address from the
// spec.
func TestWhatTheRecordSawEndMayComeAgain(t *testing.T) {
	for _, tc := range []struct {
		ip      string
		creates int
	}{{"", 0}, {"10.0.0.9", 1}} {
		web := inst("web", "small")
		web.NICs[0].FixedIP = tc.ip
		s := fleetSpec(2, web)
		w := newTestFleet(t, s)
		w.converge(s)
		w.converge(fleetSpec(2))
		w.must(state.Command{Survey: &state.Survey{Unread: []spec.Address{"host.h2"}}})
		w.obs.Hosts["host.h2"].Reachable = false
		if p := w.plan(s, plan.Options{}); p.Summary.Create != tc.creates ||
			countCodes(p.Errors)[plan.CodeUnread] != 1-tc.creates {
			t.Errorf("fixed_ip %q: %+v, %+v", tc.ip, p.Summary, p.Errors)
		}
	}
}

// TestNothingIsRestoredBesideAnUnreadHost: a missing guest may be running on the unread host.
func TestNothingIsRestoredBesideAnUnreadHost(t *testing.T) {
	s := fleetSpec(2, inst("web", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.web")
	other := spec.Address("host.h1")
	if in.Host == other {
		other = "host.h2"
	}
	w.drop(in.Host, in.UUID)
	w.must(state.Command{
		SetInventory: &state.SetInventory{Host: other, Name: "other", Inventory: w.obs.Hosts[other].Inventory},
	})
	w.must(state.Command{Survey: &state.Survey{Unread: []spec.Address{other}}})
	w.obs.Hosts[other].Reachable = false
	if p := w.plan(s, plan.Options{}); len(p.Operations) != 0 || countCodes(p.Warnings)[plan.CodeMissing] != 1 {
		t.Errorf("%+v, warnings %+v", p.Operations, p.Warnings)
	}
}

// outdate marks the record as restored from an archive.
func (w *testFleet) outdate(unread ...spec.Address) {
	w.t.Helper()
	w.must(state.Command{Outdate: &state.Outdate{Why: "the record was restored", Unread: unread, Incomplete: true}})
}

// beginCreates runs the operations that precede creates, and starts the first create.
func (w *testFleet) beginCreates() {
	w.t.Helper()
	for w.st.Instances.Len() == 0 {
		for _, id := range w.pending() {
			if w.start(id) != nil {
				continue
			}
			if op, _ := w.st.Operations.Get(id); op.Action != state.Create {
				w.finish(id)
			}
		}
	}
}

// TestNothingIsMadeAgainAfterARestore: an instance that was being created when the archive was saved may now be
// running, and one that was terminated may have been recreated.
func TestNothingIsMadeAgainAfterARestore(t *testing.T) {
	for _, tc := range []struct {
		name   string
		before func(*testFleet, *spec.Spec)
	}{
		{"in flight", func(w *testFleet, s *spec.Spec) {
			w.approve(s, plan.Options{})
			w.beginCreates()
		}},
		{"ended and made again", func(w *testFleet, s *spec.Spec) {
			w.converge(s)
			w.converge(edit(s, func(s *spec.Spec) { s.Instances = nil }))
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			web := inst("web", "small")
			web.NICs[0].FixedIP = "10.0.0.9" // it needs no address of a pool
			s := fleetSpec(2, web)
			w := newTestFleet(t, s)
			tc.before(w, s)
			w.outdate()
			for _, h := range w.obs.Hosts {
				h.Domains = nil
			}
			w.obs.Hosts["host.h1"].Reachable = false
			if p := w.plan(s, plan.Options{}); p.Summary.Create > 0 || len(p.Operations) > 0 {
				t.Errorf("%+v: %+v", p.Summary, p.Operations)
			}
		})
	}
}

// TestGuestOfAnAbandonedCreateIsOurs: a stopped domain on the create's host isn't mistaken for a leftover of an earlier
// incarnation.
func TestGuestOfAnAbandonedCreateIsOurs(t *testing.T) {
	s := fleetSpec(1, inst("web", "small"))
	w := newTestFleet(t, s)
	w.approve(s, plan.Options{})
	w.beginCreates()
	in, _ := w.st.Instances.Get("instance.web")
	w.outdate()
	w.define(in, observed.PowerOff)
	p := w.plan(s, plan.Options{})
	if w.st.EndedLives()[in.UUID] || countCodes(p.Warnings)[plan.CodeStaleCopy] > 0 || len(p.Operations) > 0 {
		t.Errorf("it counts as over: %+v, %+v", p.Warnings, p.Operations)
	}
	if countCodes(p.Warnings)[plan.CodeFrozen] != 1 {
		t.Errorf("nobody is told: %+v", p.Warnings)
	}
}

// TestMissingIsNotRestoredBesideAnOutdatedHost: the instance's next incarnation may be running on that host, even if
// its disks are local.
func TestMissingIsNotRestoredBesideAnOutdatedHost(t *testing.T) {
	s := fleetSpec(2, inst("web", "small"))
	s.Pools[0].Shared = false
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.web")
	w.drop(in.Host, in.UUID)
	w.outdate()
	for a, h := range w.obs.Hosts {
		h.Reachable = a == in.Host
	}
	if p := w.plan(s, plan.Options{}); len(p.Operations) != 0 || countCodes(p.Warnings)[plan.CodeMissing] != 1 {
		t.Errorf("%+v, warnings %+v", p.Operations, p.Warnings)
	}
}

// TestHostThatTheArchiveDoesNotKnow: a host that joined after the archive was saved may hold newer instances.
func TestHostThatTheArchiveDoesNotKnow(t *testing.T) {
	old := fleetSpec(2, inst("web", "small"))
	w := newTestFleet(t, old)
	w.converge(old)
	w.outdate()
	w.must(state.Command{Survey: &state.Survey{Read: []spec.Address{"host.h1", "host.h2"}}})
	now := fleetSpec(3, inst("web", "small"), inst("db", "small"))
	create := func(want int) {
		t.Helper()
		if p := w.plan(now, plan.Options{}); p.Summary.Create != want {
			t.Errorf("%d created, want %d: %+v", p.Summary.Create, want, p.Errors)
		}
	}
	create(0) // the host hasn't been observed
	w.obs.Hosts["host.h3"] = &observed.Host{Error: "no answer"}
	create(0)
	w.must(state.Command{Survey: &state.Survey{Gone: []spec.Address{"host.h3"}, By: "ops"}})
	create(1)
}

// TestHostThatAnsweredOnce: a host was observed, or named in a takeover, before it became unreachable. Its contents
// still count as unknown, even for an instance that the archive shows as terminated.
func TestHostThatAnsweredOnce(t *testing.T) {
	web, db := inst("web", "small"), inst("db", "small")
	db.NICs[0].FixedIP = "10.0.0.9" // it needs no address of a pool
	for name, look := range map[string]func(*testFleet){
		"looked at": func(w *testFleet) { w.recordHost("host.h3") },
		"taken over": func(w *testFleet) {
			w.must(state.Command{Survey: &state.Survey{Unread: []spec.Address{"host.h3"}}})
		},
	} {
		w := newTestFleet(t, fleetSpec(2))
		w.converge(fleetSpec(2, web, db))
		w.converge(fleetSpec(2, web))
		w.outdate()
		w.must(state.Command{Survey: &state.Survey{Read: []spec.Address{"host.h1", "host.h2"}}})
		inv := w.obs.Hosts["host.h1"].Inventory
		inv.UUID = "h3"
		w.obs.Hosts["host.h3"] = &observed.Host{Reachable: true, Claimed: true, Inventory: inv,
			Domains: []observed.Domain{{UUID: "u", Power: observed.PowerRunning, Cluster: testCluster, Address: "instance.db"}}}
		look(w)
		w.obs.Hosts["host.h3"] = &observed.Host{Error: "no answer"}
		if p := w.plan(fleetSpec(3, web, db), plan.Options{}); p.Summary.Create > 0 ||
			countCodes(p.Errors)[plan.CodeUnread] != 1 {
			t.Errorf("%s: %+v: %+v", name, p.Summary, p.Errors)
		}
	}
}

// TestMissingIsNotRestoredBesideItsSuccessor: the recorded incarnation ended after the archive was saved.
func TestMissingIsNotRestoredBesideItsSuccessor(t *testing.T) {
	s := fleetSpec(2, inst("web", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.web")
	w.outdate()
	w.drop(in.Host, in.UUID)
	for _, power := range []observed.Power{observed.PowerRunning, observed.PowerOff} {
		next := *in
		next.UUID, next.Incarnation = state.InstanceUUID(testCluster, in.Address, in.Incarnation+1), in.Incarnation+1
		next.Domain = "np-next-web" // avoids a clash with the old domain's name
		w.define(&next, power)
		if p := w.plan(s, plan.Options{}); len(p.Operations) != 0 || countCodes(p.Warnings)[plan.CodeMissing] != 1 {
			t.Errorf("%s: %+v, warnings %+v", power, p.Operations, p.Warnings)
		}
		w.drop(in.Host, next.UUID)
	}
	if p := w.plan(s, plan.Options{}); len(p.Operations) != 1 {
		t.Errorf("without it: %+v", p.Operations)
	}
}

// TestOutdatedRecordLeavesVolumesAlone: since the archive, the new volume may have been made and the old one moved.
func TestOutdatedRecordLeavesVolumesAlone(t *testing.T) {
	volume := func(name string) spec.Volume {
		return spec.Volume{Address: spec.NewAddress("volume", name), Name: name, Size: 1024, Pool: "pool.p"}
	}
	s := edit(fleetSpec(2, inst("web", "small"), inst("db", "small")), func(s *spec.Spec) {
		s.Volumes = []spec.Volume{volume("old")}
	})
	for sign, show := range map[string]func(*testFleet){
		"none": func(*testFleet) {},
		"none, as the guest ahead is busy": func(w *testFleet) {
			w.approve(s, plan.Options{Asks: []plan.Ask{{Action: plan.AskReboot, Instance: "instance.db"}}})
			w.start(w.pending()[0])
			db, _ := w.st.Instances.Get("instance.db")
			w.domain(db).Generation++
		},
		"a guest that has moved": func(w *testFleet) {
			db, _ := w.st.Instances.Get("instance.db")
			moved, other := *w.domain(db), w.obs.Hosts["host.h1"]
			if db.Host == "host.h1" {
				other = w.obs.Hosts["host.h2"]
			}
			moved.Generation++
			w.drop(db.Host, db.UUID)
			other.Domains = append(other.Domains, moved)
		},
		"an unread host": func(w *testFleet) { w.outdate("host.h3") },
		"a guest ahead": func(w *testFleet) {
			db, _ := w.st.Instances.Get("instance.db")
			w.domain(db).Generation++
		},
	} {
		for name, change := range map[string]func(*spec.Spec){
			"create": func(s *spec.Spec) { s.Volumes = []spec.Volume{volume("old"), volume("new")} },
			"delete": func(s *spec.Spec) { s.Volumes = nil },
			"attach": func(s *spec.Spec) { s.Instances[0].Attach = []spec.Attach{{Volume: "volume.old"}} },
			"snapshot": func(s *spec.Spec) {
				s.Snapshots = []spec.Snapshot{{Address: "snapshot.s", Name: "s", Volume: "volume.old"}}
			},
		} {
			w := newTestFleet(t, s)
			w.converge(s)
			show(w)
			p := w.plan(edit(s, change), plan.Options{})
			isPlanned := slices.ContainsFunc(p.Operations, func(op state.Operation) bool { return op.Volume != nil })
			isRefused := countCodes(p.Errors)[plan.CodeUnread] > 0
			if isPlanned != strings.HasPrefix(sign, "none") || isRefused == isPlanned {
				t.Errorf("%s, with %q: %+v\n%+v", name, sign, p.Changes, p.Errors)
			}
		}
	}
}

// TestOutdatedRecordStartsNoMissingGuest: it may have been shelved since the archive, and left an older disk behind.
func TestOutdatedRecordStartsNoMissingGuest(t *testing.T) {
	s := fleetSpec(2, inst("web", "small"), inst("db", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	web, _ := w.st.Instances.Get("instance.web")
	db, _ := w.st.Instances.Get("instance.db")
	w.drop(web.Host, web.UUID)
	w.domain(db).Generation++
	if p := w.plan(s, plan.Options{}); len(p.Operations) > 0 || countCodes(p.Errors)[plan.CodeUnread] != 1 {
		t.Errorf("%+v\n%+v", p.Changes, p.Errors)
	}
}
