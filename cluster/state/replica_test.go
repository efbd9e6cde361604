package state

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// replicaMachine has web0 on h0 with the disks np-root and np-eph of 1 GiB each, and a replica of both on h1. The pools
// of h1 and h2 hold exactly one copy.
type replicaMachine struct {
	*machine
	spec *spec.Spec
}

func qcow2Disk(role, file string) Disk {
	return Disk{Role: role, Path: file, Format: "qcow2", Bytes: 1 << 30}
}

func newReplicaMachine(t *testing.T) replicaMachine {
	s := fleet(3, 1)
	s.Instances[0].Replica, s.Instances[0].TrashRetention = &spec.Replica{Interval: time.Minute}, time.Hour
	m := replicaMachine{machineWithSpec(t, fleet(3, 0)), s}
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDrift}})
	m.inventory(h1, 4, 4096, 2048)
	m.inventory(h2, 4, 4096, 2048)
	create := createOp("", web0, h0)
	create.Size.EphemeralMiB = 1024
	create.Build.Disks = []Disk{qcow2Disk("root", "np-root"), qcow2Disk("ephemeral", "np-eph")}
	m.propose(s)
	m.end(m.begin(create))
	m.end(m.begin(Operation{Action: PlaceReplica, Instance: web0, To: h1}))
	if !m.note(m.round("")) {
		t.Fatal("the first round was skipped")
	}
	return m
}

func (m replicaMachine) propose(s *spec.Spec, ops ...Operation) {
	m.t.Helper()
	c := m.approval(s, ops...)
	c.Approve.Request = fmt.Sprint("r", m.st.Index)
	m.must(c)
}

func (m replicaMachine) plan(op Operation) string {
	m.t.Helper()
	op.ID = OperationID(m.st, 1)
	m.propose(nil, op)
	return op.ID
}

func (m replicaMachine) begin(op Operation) string {
	m.t.Helper()
	id := m.plan(op)
	m.must(start(id))
	m.checkIndex()
	return id
}

// end finishes an operation, which leaves the guest with the given files if there are any.
func (m replicaMachine) end(id string, files ...string) {
	m.t.Helper()
	c := finish(id, "")
	if len(files) > 0 {
		c.Finish.Build = m.withFiles(files...)
	}
	m.must(c)
	m.checkIndex()
}

func (m replicaMachine) guest() *Instance {
	in, _ := m.st.Instances.Get(string(web0))
	return in
}

func (m replicaMachine) replica() *Replica { return m.st.ReplicaOf(m.guest()) }

func (m replicaMachine) withFiles(files ...string) *Instance {
	in := *m.guest()
	in.Disks = slices.Clone(in.Disks)
	for i, file := range files {
		in.Disks[i].Path = file
	}
	return &in
}

// round returns the note of a round that has just read the guest's disks.
func (m replicaMachine) round(operation string) ReplicaNote {
	r := m.replica()
	return ReplicaNote{
		UUID: r.UUID, Version: r.Version, Operation: operation,
		Copy: &ReplicaCopy{Host: r.Host, At: m.now, Mark: "m", Disks: []ReplicaDisk{
			{Of: m.guest().Disks[0].Path, Base: "np-root-base", Layer: "np-layer", Bytes: 1 << 30},
			{Of: m.guest().Disks[1].Path, Base: "np-eph-base", Bytes: 1 << 30},
		}},
		Next: &ReplicaRound{Token: "t", Files: []ReplicaFile{{Host: r.Host, Path: "np-next"}}},
	}
}

// note reports whether a note takes effect.
func (m replicaMachine) note(n ReplicaNote) bool {
	before := m.replica()
	m.must(Command{NoteReplicas: &NoteReplicas{Epoch: 1, Notes: []ReplicaNote{n}}})
	return m.replica() != before
}

func (m replicaMachine) setMode(host int, mode spec.Mode) {
	m.spec.Hosts[host].Mode = mode
	m.propose(m.spec)
}

func (m replicaMachine) checkIndex() {
	m.t.Helper()
	_, pools := m.st.Allocated()
	scratch := PoolUsageOf(m.st)
	maps.DeleteFunc(scratch, func(_ string, mib int64) bool { return mib == 0 })
	if !m.st.isIndexed() || !maps.Equal(pools, scratch) {
		m.t.Fatalf("the index has %v, and a walk finds %v", pools, scratch)
	}
}

func (m replicaMachine) wantRoom(want ...int64) {
	m.t.Helper()
	got := []int64{m.st.PoolUsed(h0, Pool{}), m.st.PoolUsed(h1, Pool{}), m.st.PoolUsed(h2, Pool{})}
	if !slices.Equal(got, want) {
		m.t.Errorf("the pools have %v MiB allocated, want %v", got, want)
	}
}

// wantTrash compares the replica's files in the trash, and their retention.
func (m replicaMachine) wantTrash(retention time.Duration, want ...string) {
	m.t.Helper()
	var got []string
	for _, trash := range m.st.Trash.All() {
		if !trash.IsReplica() {
			continue
		}
		if kept := trash.Expires.Sub(trash.At); kept != retention || trash.Revertible() {
			m.t.Errorf("%s is kept for %s, want %s; revertible: %t", trash.ID, kept, retention, trash.Revertible())
		}
		for _, d := range trash.Disks {
			got = append(got, d.Path)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		m.t.Errorf("the trash has %v of the replica, want %v", got, want)
	}
}

func (m replicaMachine) wantUnusable(want string) {
	m.t.Helper()
	if c, why := m.st.UsableReplica(m.guest()); !strings.Contains(why, want) || (c == nil) != (want != "") {
		m.t.Errorf("the replica is unusable because %q, want %q", why, want)
	}
}

var wholeReplica = []string{"np-eph-base", "np-layer", "np-next", "np-root-base"}

func failoverOp(to spec.Address) Operation {
	return Operation{Action: Migrate, Kind: RestoreElsewhere, OntoReplica: true, Instance: web0, From: h0, To: to}
}

func TestReplicaHoldsRoom(t *testing.T) {
	m := newReplicaMachine(t)
	m.wantRoom(2048, 2048, 0)
	if got := m.st.QuotaUsage(nil)[""][spec.QuotaDisk]; got != 4096 {
		t.Errorf("the quota counts %d MiB", got)
	}
	m.mustRefuse(NoCapacity, start(m.plan(migrateOp("", web0, h0, h1))))

	onto := migrateOp("", web0, h0, h1)
	onto.OntoReplica = true
	id := m.begin(onto)
	m.wantRoom(2048, 2048, 0)
	m.mustRefuse(Invalid, Command{Retarget: &Retarget{Operation: id, Epoch: 1, To: h2}})
	m.must(finish(id, "it broke off"))

	id = m.begin(Operation{Action: PlaceReplica, Instance: web0, To: h2})
	m.wantRoom(2048, 2048, 2048)
	m.end(id)
	m.wantRoom(2048, 0, 2048)
	if c, _ := m.st.UsableReplica(m.guest()); c == nil || c.Host != h1 || len(m.st.ReplicasOn(h1)) != 1 {
		t.Errorf("the former copy is %+v", c)
	}
	m.mustRefuse(WrongPhase, start(m.plan(onto)))

	v := &Volume{Address: "volume.v", UUID: testCluster, Incarnation: 1, Path: "np-v", Format: "qcow2", Bytes: 1 << 30}
	m.end(m.begin(Operation{Action: CreateVolume, To: h0, Volume: v}))
	m.end(m.begin(Operation{Action: Attach, Instance: web0, Volume: v}))
	m.wantRoom(3072, 0, 3072)
	m.wantUnusable("lacks volume.v")
	if got := m.st.QuotaUsage(nil)[""][spec.QuotaDisk]; got != 6144 {
		t.Errorf("the quota counts %d MiB", got)
	}
	m.mustRefuse(NoCapacity, start(m.plan(Operation{Action: PlaceReplica, Instance: web0, To: h1})))
	m.end(m.begin(Operation{Action: Detach, Instance: web0, Volume: v}))
	m.wantRoom(3072, 0, 2048)

	var b bytes.Buffer
	if err := Snapshot(m.st, &b); err != nil {
		t.Fatal(err)
	}
	if got, err := Restored(&b); err != nil || Digest(got) != Digest(m.st) || got.PoolUsed(h2, Pool{}) != 2048 {
		t.Errorf("a snapshot loses the replica: %v", err)
	}
}

func TestNotesThatAreSkipped(t *testing.T) {
	m := newReplicaMachine(t)
	for name, edit := range map[string]func(*ReplicaNote){
		"old version":       func(n *ReplicaNote) { n.Version-- },
		"ended operation":   func(n *ReplicaNote) { n.Operation = "1-1" },
		"unknown disk":      func(n *ReplicaNote) { n.Copy.Disks[0].Of = "np-other" },
		"copy beside guest": func(n *ReplicaNote) { n.Copy.Host = h0 },
		"spends the disk":   func(n *ReplicaNote) { n.Spent = []ReplicaFile{{Host: h0, Path: "np-root"}} },
	} {
		n := m.round("")
		if edit(&n); m.note(n) {
			t.Errorf("%s: the note took effect", name)
		}
	}
	events, late := m.st.LastEvent, m.round("")
	if !m.note(late) || m.st.LastEvent != events {
		t.Errorf("a good note was skipped, or made an event")
	}
	late = m.round("")
	id := m.begin(Operation{Action: Migrate, Kind: Cold, OntoReplica: true, Instance: web0, To: h1})
	if m.note(m.round("")) {
		t.Error("a background round was noted during a move onto the replica")
	}
	m.must(finish(id, "it broke off"))
	if m.note(late) {
		t.Error("a round from before the move was noted after it")
	}
	id = m.begin(Operation{Action: Migrate, Kind: Cold, OntoReplica: true, Instance: web0, To: h1})
	if !m.note(m.round(id)) {
		t.Error("the move's own round was skipped")
	}
}

func TestSpentFilesOfAFencedHostGoToTheTrash(t *testing.T) {
	m := newReplicaMachine(t)
	m.setMode(2, spec.ModeFenced)
	n := m.round("")
	n.Spent = []ReplicaFile{{Host: h1, Path: "np-here"}, {Host: h2, Path: "np-there"}}
	m.note(n)
	m.wantTrash(0, "np-there")
	if got := m.replica().Spent; len(got) != 1 || got[0].Host != h1 {
		t.Errorf("spent: %v", got)
	}
}

func TestFailover(t *testing.T) {
	m := newReplicaMachine(t)
	m.mustRefuse(WrongPhase, start(m.plan(failoverOp(h1))))
	m.setMode(0, spec.ModeFenced)
	m.mustRefuse(WrongPhase, start(m.plan(failoverOp(h2))))
	m.now = m.now.Add(3 * time.Minute)
	m.end(m.begin(failoverOp(h1)), "np-root-base", "np-eph-base")
	m.wantRoom(0, 2048, 0)
	m.wantTrash(time.Hour, "np-layer", "np-next")
	got := trashedFiles(m.st)
	if m.replica() != nil || !slices.Contains(got, "np-root") || !slices.Contains(got, "np-eph") {
		t.Errorf("the trash has %v, and the replica is %+v", got, m.replica())
	}
	var last string
	for _, e := range m.st.History.All() {
		last = e.Message
	}
	if !strings.HasPrefix(last, "failover host.h0 -> host.h1 done") ||
		!strings.Contains(last, "the replica is 3m0s old") {
		t.Errorf("the history says %q", last)
	}
}

func TestRevokedFailoverLeavesNoReplicaOnTheDisks(t *testing.T) {
	m := newReplicaMachine(t)
	m.setMode(0, spec.ModeFenced)
	id := m.begin(failoverOp(h1))
	m.must(Command{Step: &Step{Operation: id, Epoch: 1, Step: StepMoved}})
	m.must(Command{Revoke: &Revoke{Operation: id, Epoch: 1}})
	m.must(Command{Revoke: &Revoke{Operation: id, Epoch: 1, Done: true}})
	m.wantTrash(time.Hour, wholeReplica...)
	arrived := m.withFiles("np-root-base", "np-eph-base")
	arrived.Host = h1
	m.must(Command{Restore: &RecordFound{Instances: []Instance{*arrived}, Known: true}})
	m.wantTrash(time.Hour, "np-layer", "np-next")
}

func TestReplicaFollowsItsGuest(t *testing.T) {
	rebuild := func(m replicaMachine, r *Recovery) {
		m.end(m.begin(Operation{Action: RebuildOrRestore, Instance: web0, Build: m.guest(), Recovery: r}), "np-new")
	}
	tests := map[string]struct {
		do        func(replicaMachine)
		unusable  string
		mark      string
		retention time.Duration
		trash     []string
	}{
		"reboot": {do: func(m replicaMachine) { m.end(m.begin(actionOp("", Reboot, web0))) }, mark: "m"},
		"migration to a third host": {
			do: func(m replicaMachine) { m.end(m.begin(migrateOp("", web0, h0, h2)), "np-root2", "np-eph2") },
		},
		"migration to the replica's host": {
			do: func(m replicaMachine) {
				m.inventory(h1, 4, 4096, 4096)
				m.end(m.begin(migrateOp("", web0, h0, h1)), "np-root2", "np-eph2")
				m.wantRoom(0, 2048, 0)
			},
			unusable: "has no replica", retention: replicaGrace, trash: wholeReplica,
		},
		"rebuild": {
			do:       func(m replicaMachine) { rebuild(m, nil) },
			unusable: "lacks its root disk", mark: "m",
			retention: replicaGrace, trash: []string{"np-layer", "np-root-base"},
		},
		"rebuild of a lost disk": {
			do:       func(m replicaMachine) { rebuild(m, &Recovery{}) },
			unusable: "lacks its root disk", mark: "m",
			retention: time.Hour, trash: []string{"np-layer", "np-root-base"},
		},
		"lost disk made blank": {
			do: func(m replicaMachine) {
				blank := &Recovery{Blank: []string{"np-eph"}}
				m.begin(Operation{Action: RecreateDomain, Instance: web0, Recovery: blank})
			},
			unusable: "lacks its ephemeral disk", mark: "m", retention: time.Hour, trash: []string{"np-eph-base"},
		},
		"rebuild on another host": {
			do: func(m replicaMachine) {
				m.setMode(0, spec.ModeFenced)
				id := m.begin(Operation{Action: Migrate, Kind: RebuildElsewhere, Instance: web0, To: h2})
				m.end(id, "np-a", "np-b")
			},
			unusable: "no complete copy", retention: time.Hour, trash: []string{"np-eph-base", "np-layer", "np-root-base"},
		},
		"block removed": {
			do: func(m replicaMachine) {
				m.end(m.begin(actionOp("", PlaceReplica, web0)))
				m.wantRoom(2048, 0, 0)
			},
			unusable: "has no replica", retention: replicaGrace, trash: wholeReplica,
		},
		"placed on the guest's own host": {
			do:   func(m replicaMachine) { m.end(m.begin(Operation{Action: PlaceReplica, Instance: web0, To: h0})) },
			mark: "m",
		},
		"partner fenced": {do: func(m replicaMachine) { m.setMode(1, spec.ModeFenced) }, unusable: "fenced", mark: "m"},
		"found on its bases": {
			do: func(m replicaMachine) {
				found := m.withFiles("np-root-base", "np-eph-base")
				found.Host = h1
				m.must(Command{Restore: &RecordFound{Instances: []Instance{*found}}})
			},
			unusable: "has no replica", retention: time.Hour, trash: []string{"np-layer", "np-next"},
		},
		"resolved against a copy on its bases": {
			do: func(m replicaMachine) {
				kept, other := *m.guest(), m.withFiles("np-root-base", "np-eph-base")
				kept.Generation, other.Host = kept.Generation+2, h1
				choice := &Resolve{Generation: m.guest().Generation, Kept: kept, Discarded: []Instance{*other}}
				m.must(Command{Resolve: choice})
				if got := trashedFiles(m.st); !slices.Equal(got, []string{"np-eph-base", "np-layer", "np-root-base"}) {
					m.t.Errorf("the trash has %v", got)
				}
			},
			unusable: "no complete copy", retention: spec.DefaultTrashRetention, trash: []string{"np-layer"},
		},
		"record from an archive": {
			do:       func(m replicaMachine) { m.must(Command{Outdate: &Outdate{Why: "restored"}}) },
			unusable: "has no replica", retention: spec.DefaultTrashRetention, trash: wholeReplica,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newReplicaMachine(t)
			test.do(m)
			m.checkIndex()
			m.wantUnusable(test.unusable)
			m.wantTrash(test.retention, test.trash...)
			if r := m.replica(); r != nil && r.Copy != nil && r.Copy.Mark != test.mark {
				t.Errorf("the mark is %q", r.Copy.Mark)
			}
		})
	}
}

func TestReplicaEndsWithItsGuest(t *testing.T) {
	retentions := map[spec.Mode]time.Duration{spec.ModeActive: replicaGrace, spec.ModeFenced: time.Hour}
	for mode, retention := range retentions {
		for _, action := range []Action{Terminate, Forget} {
			m := newReplicaMachine(t)
			m.setMode(0, mode)
			m.end(m.begin(actionOp("", action, web0)))
			m.wantRoom(0, 0, 0)
			m.wantTrash(retention, wholeReplica...)
		}
	}
}

func TestGivenUpReplicaOutlastsADeadHost(t *testing.T) {
	giveUp := func(m replicaMachine) { m.end(m.begin(actionOp("", PlaceReplica, web0))) }
	for name, do := range map[string]func(replicaMachine){
		"given up afterwards": func(m replicaMachine) {
			m.setMode(0, spec.ModeFenced)
			giveUp(m)
		},
		"given up just before": func(m replicaMachine) {
			giveUp(m)
			m.setMode(0, spec.ModeFenced)
		},
		"a failover is undone, and the trash keeps nothing": func(m replicaMachine) {
			m.spec.Instances[0].TrashRetention = 0
			m.setMode(0, spec.ModeFenced)
			id := m.begin(failoverOp(h1))
			m.must(Command{Step: &Step{Operation: id, Epoch: 1, Step: StepMoved}})
			m.must(Command{Revoke: &Revoke{Operation: id, Epoch: 1}})
			m.must(Command{Revoke: &Revoke{Operation: id, Epoch: 1, Done: true}})
			m.wantTrash(0, wholeReplica...)
		},
	} {
		m := newReplicaMachine(t)
		do(m)
		awaits := func() (n int) {
			for _, trash := range m.st.Trash.All() {
				if m.st.AwaitsHost(trash) {
					n++
				}
			}
			return n
		}
		before := awaits()
		if m.setMode(0, spec.ModeActive); before != 2 || awaits() != 0 {
			t.Errorf("%s: %d entries wait for the fenced host, and %d once it is back", name, before, awaits())
		}
	}
}

func TestReplicaFollowsRenames(t *testing.T) {
	m := newReplicaMachine(t)
	late := m.round("")
	m.spec.Instances[0].Address, m.spec.Hosts[1].Address = "instance.db", "host.b"
	m.spec.Moved = []spec.Moved{{From: web0, To: "instance.db"}, {From: h1, To: "host.b"}}
	m.propose(m.spec)
	m.checkIndex()
	r, _ := m.st.Replicas.Get(late.UUID)
	if r.Instance != "instance.db" || r.Version == late.Version || len(m.st.ReplicasOn(h1)) > 0 ||
		m.st.PoolUsed("host.b", Pool{}) != 2048 {
		t.Errorf("after the renames: %+v", r)
	}
}

func TestHostStaysWhileItHasAReplica(t *testing.T) {
	m := newReplicaMachine(t)
	m.spec.Hosts = m.spec.Hosts[:1]
	m.propose(m.spec)
	m.must(Command{Survey: &Survey{Gone: []spec.Address{h1, h2}}})
	if hostOf(m.st, h1).Address == "" || hostOf(m.st, h2).Address != "" {
		t.Errorf("%d hosts are left", m.st.Hosts.Len())
	}
	m.wantUnusable("has left the spec")
}

func TestWhyNoReplica(t *testing.T) {
	for want, edit := range map[string]func(*Instance){
		"":                   func(in *Instance) { in.Disks = append(in.Disks, Disk{CDROM: true, Borrowed: true}) },
		"the shared pool":    func(in *Instance) { in.Pool.Shared = true },
		"not a directory":    func(in *Instance) { in.Pool.Path = "/dev/vg" },
		"has the format raw": func(in *Instance) { in.Disks[0].Format = "raw" },
		"shared with other":  func(in *Instance) { in.Disks = append(in.Disks, Disk{Role: DiskData, Borrowed: true}) },
		"xml_patch adds":     func(in *Instance) { in.Setup = &Setup{Patch: []spec.XMLEdit{{XML: "<disk/>"}}} },
		"can't be copied: no": func(in *Instance) {
			in.Found = &Found{Obstacles: []Obstacle{{Prevents: CanCopyDisks, Why: "no"}}}
		},
		"has no disk": func(in *Instance) { in.Disks = nil },
	} {
		in := &Instance{Disks: []Disk{qcow2Disk("root", "/p/root"), {Role: "swap", Format: "raw"}}}
		edit(in)
		if got := in.WhyNoReplica(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestReplicasNeedTheirLevel(t *testing.T) {
	m := machineWithSpec(t, fleet(2, 1))
	onto := migrateOp("1", web0, h0, h1)
	onto.OntoReplica = true
	for _, op := range []Operation{onto, actionOp("1", PlaceReplica, web0)} {
		m.mustRefuse(NotReady, m.approval(nil, op))
	}
}
