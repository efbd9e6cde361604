package attention_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const db, shopWeb spec.Address = "instance.db", "shop/instance.web"

// fleet has two hosts, and the running guests db and shopWeb on the first.
type fleet struct {
	attention.Input
	spec *spec.Spec
	host *observed.Host
	db   *state.Instance
}

func newFleet() *fleet {
	f := &fleet{spec: &spec.Spec{Pools: []spec.Pool{{Address: "pool.nas", Path: "/nas", Shared: true}}}}
	f.Now, f.IsFresh = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC), true
	f.Members = []attention.Member{{ID: "x", IsLeader: true, IsVoter: true}}
	f.Seen = &observed.Fleet{
		Hosts: map[spec.Address]*observed.Host{}, Listed: []string{"/nas"}, Written: map[string]int64{},
	}
	for _, name := range []string{"b", "a"} {
		f.spec.Hosts = append(f.spec.Hosts, spec.Host{Address: spec.NewAddress("host", name), Name: name})
		f.host = &observed.Host{Reachable: true, Claimed: true, LastSeen: f.Now, Revision: 1}
		f.host.Inventory.Pools = []state.PoolInventory{{Path: "/nas", CapacityMiB: 1000, AvailableMiB: 500}}
		f.Seen.Hosts[spec.NewAddress("host", name)] = f.host
	}
	st := state.State{Level: state.Level, ClusterID: "c"}
	for i, a := range []spec.Address{db, shopWeb} {
		id := fmt.Sprint("/nas/", i)
		st.Instances = st.Instances.With(string(a), &state.Instance{
			Address: a, UUID: id, Host: "host.a", Phase: state.Active, Pool: state.NewPool(f.spec.Pools[0]),
			Disks: []state.Disk{{Role: "root", Path: id}}, CreatedAt: f.Now.Add(-time.Hour),
		})
		f.spec.Instances, f.Seen.Written[id] = append(f.spec.Instances, spec.Instance{Address: a}), 1
		f.host.Domains = append(f.host.Domains, observed.Domain{
			UUID: id, Address: a, Cluster: "c", Power: observed.PowerRunning, Persistent: true, Disks: []string{id},
		})
	}
	f.State = st.Reindex()
	f.State.Desired = state.NewDesired(f.spec)
	f.db, _ = f.State.Instances.Get(string(db))
	return f
}

func (f *fleet) shownTo(s scope.Scope) string {
	var all []string
	for _, a := range s.Attention(f.State, attention.Find(f.Input)) {
		all = append(all, a.Severity+" "+a.Kind+" "+a.Subject)
	}
	return strings.Join(all, ", ")
}

func (f *fleet) record(op state.Operation) {
	op.Instance = db
	f.State.Operations = f.State.Operations.With("1", &op)
}

// backUp gives db a backup for each of the last nights, the newest first.
func (f *fleet) backUp(nights ...string) {
	const day = 24 * time.Hour
	f.spec.Buckets = []spec.Bucket{{Address: "bucket.far", Endpoint: "http://localhost", Bucket: "far"}}
	f.spec.Instances[0].Backup = &spec.Backup{Interval: day, Folder: "b", CopyTo: "bucket.far"}
	for n, night := range nights {
		b := &state.Backup{ID: fmt.Sprint(n), Instance: db, UUID: f.db.UUID, At: f.Now.Add(-time.Duration(n) * day)}
		switch night {
		case "copied":
			b.Copies = []state.BackupStore{{Bucket: f.spec.Buckets[0].URL()}}
		case "copied increment":
			b.Parent, b.Copies = fmt.Sprint(n+1), []state.BackupStore{{Bucket: f.spec.Buckets[0].URL()}}
		case "unreadable":
			b.Unreadable = "in folder b: permission denied"
		case "damaged":
			b.Damage = "a file is missing"
		case "sent":
			f.record(state.Operation{Action: state.SnapshotOrBackup, Kind: state.MakeBackup, Phase: state.Running})
		}
		f.State.Backups = f.State.Backups.With(b.ID, b)
	}
	f.State.Desired = state.NewDesired(f.spec)
	f.State = f.State.Reindex()
}

func (f *fleet) stopForRoll(stage state.RollStage) {
	f.host.Domains[0].Power, f.db.Stopped = observed.PowerOff, true
	f.State.Roll = &state.Roll{
		Hosts: []state.RollHost{{Host: state.HostRef{Name: "a"}, Stage: stage}}, Stops: []string{f.db.UUID},
	}
}

// breakStop records a stop for db, which has been carried out, and lets it run all the same.
func (f *fleet) breakStop(during ...state.Operation) {
	f.db.Stopped, f.db.RecordedStop = true, &state.RecordedStop{At: f.Now.Add(-time.Hour)}
	for _, op := range during {
		f.record(op)
	}
	f.State = f.State.Reindex()
}

func (f *fleet) pauseByIOError() {
	f.host.Domains[0].Power, f.host.Domains[0].PauseReason = observed.PowerPaused, observed.PausedByIOError
}

func (f *fleet) strand(outcome string) {
	f.Outlook = &attention.Outlook{
		Failover: []plan.Failover{{Host: "host.a", Guests: []plan.GuestFailover{{Address: db, Outcome: outcome}}}},
	}
}

func TestFind(t *testing.T) {
	const down, uncopied = "critical guest_down instance.db", "warning backup_uncopied instance.db"
	for name, c := range map[string]struct {
		change func(*fleet)
		want   string
	}{
		"in order":      {func(*fleet) {}, ""},
		"crashed":       {func(f *fleet) { f.host.Domains[0].Power = observed.PowerCrashed }, down},
		"missing":       {func(f *fleet) { f.host.Domains = f.host.Domains[1:] }, down},
		"never started": {func(f *fleet) { f.host.Domains[0].Power, f.db.Stopped = observed.PowerOff, true }, down},
		"paused by hand": {func(f *fleet) { f.host.Domains[0].Power = observed.PowerPaused },
			"warning guest_down instance.db"},
		"meant to be off": {func(f *fleet) {
			f.host.Domains[0].Power, f.db.Stopped, f.spec.Instances[0].State = observed.PowerOff, true, spec.Stopped
		}, ""},
		"runs against its stop": {func(f *fleet) { f.breakStop() }, "critical stop_broken instance.db"},
		"runs against its stop during other work": {func(f *fleet) {
			f.breakStop(state.Operation{Action: state.Redefine, Phase: state.Running})
		}, "critical stop_broken instance.db"},
		"unplugged during a backup": {func(f *fleet) {
			f.host.Domains[0].Unplugged = []observed.Tap{{MAC: "02:00:00:00:00:01", Device: "vnet0", Bridge: "br0"}}
			f.backUp("sent")
		}, "critical unplugged instance.db"},
		"slow to answer": {func(f *fleet) { f.host.Domains[0].Unanswered = time.Second }, ""},
		"hangs": {func(f *fleet) {
			f.host.Domains[0].Unanswered = time.Minute
		}, "critical guest_down instance.db"},
		"about to be stopped": {func(f *fleet) {
			f.breakStop(state.Operation{Action: state.Stop, Phase: state.Pending})
		}, ""},
		"stopped since it was seen": {func(f *fleet) {
			f.host.LastSeen = f.Now.Add(-time.Second)
			f.breakStop(state.Operation{Action: state.Stop, Phase: state.Done, Ended: f.Now})
		}, ""},
		"started since it was seen": {func(f *fleet) {
			f.host.Domains[0].Power, f.host.LastSeen = observed.PowerOff, f.Now.Add(-time.Second)
			f.record(state.Operation{Phase: state.Done, Ended: f.Now})
		}, ""},
		"crashed during its backup": {func(f *fleet) {
			f.host.Domains[0].Power = observed.PowerOff
			f.record(state.Operation{ID: "1", Phase: state.Running, Kind: state.MakeBackup, Backup: &state.BackupJob{}})
			f.State = f.State.Reindex()
		}, down},
		"stopped by a roll":     {func(f *fleet) { f.stopForRoll(state.RollEmpty) }, "info guest_down instance.db"},
		"left off after a roll": {func(f *fleet) { f.stopForRoll(state.RollBack) }, down},
		"queued for the site's start": {func(f *fleet) {
			f.host.Domains[0].Power = observed.PowerOff
			f.record(state.Operation{Phase: state.Pending, Reason: state.Reason{Code: plan.ReasonSiteStart}})
		}, ""},
		"disk lost":                  {func(f *fleet) { delete(f.Seen.Written, "/nas/0") }, "critical disk_lost instance.db"},
		"disk not in an old listing": {func(f *fleet) { f.Seen.Written, f.IsFresh = nil, false }, ""},
		"frozen":                     {func(f *fleet) { f.db.Phase = state.Frozen }, "critical frozen instance.db"},
		"shared pool":                {func(f *fleet) { f.host.Inventory.Pools[0].AvailableMiB = 50 }, "warning pool_filling pool /nas"},
		"paused on a small pool": {func(f *fleet) { f.host.Inventory.Pools[0].AvailableMiB = 20; f.pauseByIOError() },
			"critical pool_full pool /nas, " + down},
		"paused on a pool with room": {func(f *fleet) { f.pauseByIOError() }, down},
		"unmounted": {func(f *fleet) {
			f.host.Inventory.Pools[0].AvailableMiB, f.host.Idle = 0, []observed.IdlePool{{Path: "/nas", Why: "empty"}}
		}, "critical storage_missing host.a"},
		"backup just due":            {func(f *fleet) { f.spec.Instances[0].Backup = &spec.Backup{Interval: 50 * time.Minute} }, ""},
		"backups copied":             {func(f *fleet) { f.backUp("copied", "copied") }, ""},
		"backup damaged":             {func(f *fleet) { f.backUp("copied", "damaged") }, "warning backup_damaged instance.db"},
		"backup unreadable":          {func(f *fleet) { f.backUp("copied", "unreadable") }, "warning backup_unreadable instance.db"},
		"chain copied":               {func(f *fleet) { f.backUp("copied increment", "copied", "") }, ""},
		"parent not copied":          {func(f *fleet) { f.backUp("copied increment", "copied increment", "", "copied") }, uncopied},
		"backup not copied":          {func(f *fleet) { f.backUp("", "copied") }, uncopied},
		"backup being copied":        {func(f *fleet) { f.backUp("sent", "copied") }, ""},
		"copies of backups too slow": {func(f *fleet) { f.backUp("sent", "", "", "copied") }, uncopied},
		"backup late and failed": {func(f *fleet) {
			f.spec.Instances[0].Backup = &spec.Backup{Interval: time.Minute}
			f.record(state.Operation{Action: state.SnapshotOrBackup,
				Snapshot: &state.DiskSnapshot{ScheduledFor: f.db.UUID},
				Reason:   state.Reason{Code: plan.ReasonBackup}, Phase: state.Failed, Ended: f.Now})
		}, "warning backup_failing instance.db, warning backup_overdue instance.db"},
		"failover not asked for": {func(f *fleet) { f.strand(plan.WaitsRoom); f.Outlook.NotAbsorbed = []string{"a"} },
			"info n_plus_one fleet"},
		"room asked for": {func(f *fleet) {
			f.Outlook, f.spec.Scheduler.Survive = &attention.Outlook{NotAbsorbed: []string{"a"}}, &spec.Survive{}
		}, "warning n_plus_one fleet"},
		"about to be started by a roll": {func(f *fleet) {
			f.stopForRoll(state.RollBack)
			f.RollCommand = attention.CommandRuns
		}, "info guest_down instance.db"},
		"stopped by a roll that has ended": {func(f *fleet) {
			f.stopForRoll(state.RollBack)
			f.RollCommand = attention.CommandEnded
		}, down + ", warning roll_interrupted fleet"},
		"no room": {func(f *fleet) { f.strand(plan.WaitsRoom); f.spec.Fencing.Enabled = true },
			"warning failover host.a"},
		"local": {func(f *fleet) { f.strand(plan.WaitsLocal); f.spec.Fencing.Enabled = true }, "info failover fleet"},
		"held, and off or unplanned since": {func(f *fleet) {
			f.State.Restoration = &state.Restoration{Held: []string{""}, TakenOver: true}
			f.host.Domains[0].Power, f.HasPlan = observed.PowerOff, true
			f.Gaps = []drift.Gap{{Address: "instance.newer"}}
		}, "warning restored stack default, warning guest_down instance.db"},
		"restored, and moved since": {func(f *fleet) {
			f.State.Restoration, f.host.Domains = &state.Restoration{Held: []string{""}}, f.host.Domains[1:]
		}, "warning restored record, warning restored stack default, warning guest_down instance.db"},
		"failing tasks": {func(f *fleet) {
			f.Tasks = []wire.Task{
				{Member: "x", Name: "archives", Failures: 3, Failing: true}, {Member: "x", Name: "labels", Failures: 1},
				{Member: "y", Name: "audit-file", Failing: true, Hanging: true},
			}
		}, "warning task_failing server x, warning task_failing server y"},
		"no leader": {func(f *fleet) {
			f.Seen, f.Members = nil, []attention.Member{{ID: "x", Problem: "alone"}, {ID: "y", Problem: "?", IsSilent: true}}
		}, "critical no_leader fleet, warning member_unhealthy server y"},
	} {
		f := newFleet()
		if c.change(f); f.shownTo(scope.Scope{}) != c.want {
			t.Errorf("%s: got %q, want %q", name, f.shownTo(scope.Scope{}), c.want)
		}
		if got := f.shownTo(scope.Scope{Selected: true, Tenant: "shop", Confined: true}); got != "" {
			t.Errorf("%s: a tenant sees %q", name, got)
		}
	}
}

func TestAGuestOnAnotherHost(t *testing.T) {
	const twice, interrupted = "critical frozen instance.db", "warning stalled instance.db"
	on, off := observed.Domain{Power: observed.PowerRunning}, observed.Domain{Power: observed.PowerOff}
	sending := observed.Domain{Power: observed.PowerRunning, Migrating: true}
	sent := observed.Domain{Power: observed.PowerPaused, PauseReason: "migration"}
	incoming := observed.Domain{Power: observed.PowerIncoming}
	for name, c := range map[string]struct {
		source, destination observed.Domain
		migration           state.Phase
		isUnattended        bool
		want                string
	}{
		"started twice":                {on, on, "", false, twice},
		"moved by hand":                {off, on, "", true, twice},
		"being moved by hand":          {sending, incoming, "", true, ""},
		"migrating":                    {sending, incoming, state.Running, false, ""},
		"read before and after a move": {on, on, state.Running, false, ""},
		"read before a move ended":     {on, on, state.Done, false, ""},
		"never begun":                  {on, incoming, state.Pending, true, "warning stalled fleet"},
		"twice before it began":        {on, on, state.Pending, true, twice},
		"killed while switching":       {sent, on, state.Running, true, interrupted},
		"killed after the move":        {off, on, state.Running, true, interrupted},
		"killed while it is off":       {off, off, state.Running, true, "critical stalled instance.db"},
		"killed and started twice":     {on, on, state.Running, true, twice},
	} {
		f := newFleet()
		other := f.Seen.Hosts["host.b"]
		other.Domains = append(other.Domains, f.host.Domains[0])
		other.Domains[0].Power = c.destination.Power
		d := &f.host.Domains[0]
		d.Power, d.PauseReason, d.Migrating = c.source.Power, c.source.PauseReason, c.source.Migrating
		f.IsUnattended, f.Now = c.isUnattended, f.Now.Add(time.Second)
		op := state.Operation{ID: "1", Action: state.Migrate, From: "host.a", To: "host.b", Phase: c.migration}
		if c.migration == state.Done {
			op.Ended = f.Now
		}
		if c.migration != "" {
			f.record(op)
			f.State = f.State.Reindex()
		}
		if got := f.shownTo(scope.Scope{}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestATenantSeesTheEffectAndAnOperatorTheCause(t *testing.T) {
	f := newFleet()
	*f.host = observed.Host{}
	for s, want := range map[scope.Scope]string{
		{Selected: true, Tenant: "shop"}:                  "critical host_silent host.a",
		{Selected: true, Tenant: "shop", Confined: true}:  "critical guest_down shop/instance.web",
		{Selected: true, Tenant: "other", Confined: true}: "",
	} {
		if got := f.shownTo(s); got != want {
			t.Errorf("%+v: got %q, want %q", s, got, want)
		}
	}
}

func TestASilentHostIsCriticalOnceItWouldBeNotified(t *testing.T) {
	for silent, want := range map[time.Duration]string{
		0: "warning", 59 * time.Second: "warning", time.Minute: "critical",
	} {
		f := newFleet()
		*f.host, f.Drift = observed.Host{}, &drift.Status{}
		if silent > 0 {
			f.Drift.Reports = []drift.Report{{Since: f.Now.Add(-silent)}}
			f.Drift.Reports[0].Kind, f.Drift.Reports[0].Address = drift.Host, "host.a"
		}
		items := attention.Find(f.Input).Items
		host := items[slices.IndexFunc(items, func(i *attention.Item) bool { return i.Kind == attention.HostSilent })]
		if host.Severity != want || (host.Delay <= silent) != (want == "critical") {
			t.Errorf("after %s it is %s, and is notified after %s", silent, host.Severity, host.Delay)
		}
	}
}

func TestNobodyWaitsForASlowOutlook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache attention.OutlookCache
		var runs atomic.Int32
		for index := range uint64(100) {
			got := cache.Get(index, func() *attention.Outlook {
				runs.Add(1)
				time.Sleep(5 * time.Second)
				return &attention.Outlook{}
			})
			if (got != nil) != (index >= 5) || runs.Load() != 1 {
				t.Fatalf("call %d: %v after %d runs", index, got, runs.Load())
			}
			time.Sleep(time.Second)
		}
	})
}

// BenchmarkFind has 10,000 guests, all of which are off.
func BenchmarkFind(b *testing.B) {
	f := newFleet()
	for i := range 10_000 {
		in, d := *f.db, f.host.Domains[0]
		in.Address, in.UUID = spec.Address(fmt.Sprintf("instance.web[%d]", i)), fmt.Sprint(i)
		d.Address, d.UUID, d.Power = in.Address, in.UUID, observed.PowerOff
		f.State.Instances, f.host.Domains = f.State.Instances.With(string(in.Address), &in), append(f.host.Domains, d)
		f.spec.Instances = append(f.spec.Instances, spec.Instance{Address: in.Address})
	}
	f.State.Desired = state.NewDesired(f.spec)
	f.State = f.State.Reindex()
	for b.Loop() {
		if n := len(attention.Find(f.Input).Items); n != 10_000 {
			b.Fatal(n)
		}
	}
}
