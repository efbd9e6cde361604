package drift

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestPolicies(t *testing.T) {
	defaults := map[Kind]state.DriftPolicy{}
	for _, kind := range Kinds() {
		defaults[kind] = PolicyOf(state.Settings{}, kind)
	}
	want := map[Kind]state.DriftPolicy{
		Stopped: "mend", Crashed: "mend", Saved: "mend", Renamed: "mend", Unfinished: "mend", Backup: "mend",
		Paused: "report", IOError: "mend", Running: "report", Redefined: "report", Missing: "report", Claim: "report",
		Elsewhere: "report", Autostart: "mend", AutostartOn: "mend", Image: "report", Size: "report", Boot: "report",
		Unknown: "report", Window: "mend", Disk: "report", Pool: "report", Network: "report", Host: "report",
	}
	if diff := cmp.Diff(want, defaults); diff != "" {
		t.Errorf("defaults (-want +got):\n%s", diff)
	}
	s := state.Settings{
		Drift: map[string]state.DriftPolicy{"paused": "mend", "stopped": "ignore", "disk": "mend", "host": "ignore"},
	}
	for kind, want := range map[Kind]state.DriftPolicy{
		Paused: "mend", Stopped: "ignore", Disk: "report", Host: "ignore", Crashed: "mend",
	} {
		if got := PolicyOf(s, kind); got != want {
			t.Errorf("%s: %s, want %s", kind, got, want)
		}
	}
	if diff := cmp.Diff([]string{plan.ReasonFoundStopped}, Ignored(s)); diff != "" {
		t.Errorf("ignored: %s", diff)
	}
	for _, code := range Unrepaired(s) {
		if PolicyOf(s, KindOf(code)) == state.DriftMend {
			t.Errorf("%s is left", code)
		}
	}
	if KindOf(plan.ReasonNew) != Unfinished || KindOf(plan.ReasonFoundMissing) != Missing {
		t.Error("wrong kinds of reasons")
	}
}

// An instance's own policy overrides the settings, but only for a guest that is off.
func TestPolicyOfAnInstance(t *testing.T) {
	st := state.State{Settings: state.Settings{Drift: map[string]state.DriftPolicy{"stopped": "report"}},
		Desired: state.NewDesired(&spec.Spec{Instances: []spec.Instance{
			{Address: "instance.a", OnPoweroff: spec.OffRestart, OnCrash: spec.OffLeave}, {Address: "instance.b"},
			{Address: "instance.c", OnPoweroff: spec.OffStop},
		}})}
	for want, got := range map[string]state.DriftPolicy{
		"mend a":   PolicyFor(st, Stopped, "instance.a"),
		"ignore a": PolicyFor(st, Crashed, "instance.a"),
		"report b": PolicyFor(st, Stopped, "instance.b"),
		"mend b":   PolicyFor(st, Crashed, "instance.b"),
		"report c": PolicyFor(st, Stopped, "instance.c"),
		"mend c":   PolicyFor(st, Saved, "instance.c"),
	} {
		if policy, _, _ := strings.Cut(want, " "); string(got) != policy {
			t.Errorf("%s: %s", want, got)
		}
	}
}

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		policies map[string]state.DriftPolicy
		bad      bool
	}{
		"none":     {nil, false},
		"good":     {map[string]state.DriftPolicy{"stopped": "report", "elsewhere": "ignore"}, false},
		"no kind":  {map[string]state.DriftPolicy{"stoped": "report"}, true},
		"no word":  {map[string]state.DriftPolicy{"stopped": "fix"}, true},
		"no cure":  {map[string]state.DriftPolicy{"disk": "mend"}, true},
		"no words": {map[string]state.DriftPolicy{"": ""}, true},
	} {
		if err := Check(c.policies); (err != nil) != c.bad {
			t.Errorf("%s: %v", name, err)
		}
	}
	for range 20 {
		if err := Check(map[string]state.DriftPolicy{"z": state.DriftMend, "b": state.DriftMend, "a": state.DriftMend,
			"c": state.DriftMend}); !strings.Contains(err.Error(), `"a"`) {
			t.Fatalf("of several mistakes not the first is told: %v", err)
		}
	}
}

// recordWith is a record with operations on one instance, each at a minute.
func recordWith(ops ...state.Operation) state.State {
	var st state.State
	for i := range ops {
		op := ops[i]
		op.ID = state.OperationID(state.State{Approvals: uint64(i)}, 1)
		op.Instance = "instance.a"
		st.Operations = st.Operations.With(op.ID, &op)
	}
	return st
}

var begin = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

func at(minute int, phase state.Phase, code, message string) state.Operation {
	when := begin.Add(time.Duration(minute) * time.Minute)
	return state.Operation{
		Action: state.StartUp, Phase: phase, Reason: state.Reason{Code: code}, Error: message,
		Approved: when, Ended: when,
	}
}

func TestTries(t *testing.T) {
	started := func(minute int) state.Operation { return at(minute, state.Done, plan.ReasonFoundStopped, "") }
	failed := func(minute int) state.Operation { return at(minute, state.Failed, plan.ReasonNew, "no") }
	for name, c := range map[string]struct {
		ops       []state.Operation
		n         int
		next      int // minute
		withdrawn bool
	}{
		"nothing":            {nil, 0, 0, false},
		"what was asked for": {[]state.Operation{at(0, state.Done, plan.ReasonStateChanged, "")}, 0, 0, false},
		"once":               {[]state.Operation{started(0)}, 1, 1, false},
		"twice":              {[]state.Operation{started(0), started(1)}, 2, 3, false},
		"a loop":             {[]state.Operation{started(0), started(1), started(3), started(7)}, 4, 15, false},
		"well in between":    {[]state.Operation{started(0), started(1), started(20)}, 1, 21, false},
		"failed":             {[]state.Operation{failed(0), failed(5)}, 2, 7, false},
		"worked at last": {[]state.Operation{failed(0), at(5, state.Done, plan.ReasonNew, "")}, 0, 0,
			false},
		"cancelled": {[]state.Operation{at(0, state.Cancelled, plan.ReasonNew,
			state.CancelledByHand+" by token aa")}, 0, 0, true},
		"cancelled, then asked": {[]state.Operation{at(0, state.Cancelled, plan.ReasonNew, state.CancelledByHand),
			at(1, state.Done, plan.ReasonNew, "")}, 0, 0, false},
		"replaced": {[]state.Operation{at(0, state.Cancelled, plan.ReasonNew, "no longer planned")},
			0, 0, false},
		"could not be started": {[]state.Operation{at(0, state.Cancelled, plan.ReasonNew,
			state.Unstartable+": no room")}, 1, 1, false},
		"backups, one an hour": {[]state.Operation{at(0, state.Done, plan.ReasonBackup, ""),
			at(60, state.Done, plan.ReasonBackup, "")}, 0, 0, false},
		"a cancelled backup": {[]state.Operation{at(0, state.Cancelled, plan.ReasonBackup,
			state.CancelledByHand)}, 1, 1, false},
		"under way": {[]state.Operation{at(0, state.Running, plan.ReasonFoundStopped, "")}, 0, 0,
			false},
		"no longer than the most": {[]state.Operation{started(0), started(1), started(3), started(7), started(15),
			started(31), started(63), started(123)}, 8, 183, false},
	} {
		like := &state.Operation{
			Action: state.StartUp, Instance: "instance.a", Reason: state.Reason{Code: plan.ReasonNew},
		}
		if len(c.ops) > 0 {
			like.Reason = c.ops[0].Reason
		}
		got := TriesOf(recordWith(c.ops...)).Of(like)
		next := time.Time{}
		if c.n > 0 {
			next = begin.Add(time.Duration(c.next) * time.Minute)
		}
		if got.N != c.n || !got.Next.Equal(next) || got.Withdrawn != c.withdrawn {
			t.Errorf("%s: %+v, want %d, next %v, withdrawn %v", name, got, c.n, next, c.withdrawn)
		}
	}
}

// TestBackupsAreNoWord: a cancelled operation stays cancelled even if the instance is backed up later.
func TestBackupsAreNoWord(t *testing.T) {
	backup := at(60, state.Done, plan.ReasonBackup, "")
	backup.Snapshot = &state.DiskSnapshot{ScheduledFor: "uuid"}
	st := recordWith(at(0, state.Cancelled, plan.ReasonNew, state.CancelledByHand), backup)
	if !TriesOf(st).Of(&state.Operation{Action: state.StartUp, Instance: "instance.a",
		Reason: state.Reason{Code: plan.ReasonNew}}).Withdrawn {
		t.Error("a backup makes a cancelled operation go on")
	}
}

// An operation that depended on one cancelled by a user counts as withdrawn too. One that depended on a failure
// doesn't.
func TestWithdrawnWithWhatItComesAfter(t *testing.T) {
	for first, want := range map[string]bool{state.CancelledByHand: true, "no longer planned": false} {
		st := recordWith(at(0, state.Cancelled, plan.ReasonNew, first))
		second := at(0, state.Cancelled, plan.ReasonNew, "1-1, which it comes after, was cancelled")
		second.ID, second.Instance, second.After = "1-2", "instance.b", []string{"1-1"}
		st.Operations = st.Operations.With("1-2", &second)
		again := &state.Operation{
			Action: state.StartUp, Instance: "instance.b", Reason: state.Reason{Code: plan.ReasonNew},
		}
		if got := TriesOf(st).Of(again).Withdrawn; got != want {
			t.Errorf("after %q: withdrawn %v", first, got)
		}
		again.Reason.Code = plan.ReasonFoundStopped
		if TriesOf(st).Of(again).Withdrawn {
			t.Error("drift isn't mended because something else was cancelled")
		}
	}
}

// Attempts are counted separately for each kind of drift.
func TestTriesAreOfOneDeed(t *testing.T) {
	tries := TriesOf(
		recordWith(at(0, state.Done, plan.ReasonFoundStopped, ""),
			at(1, state.Done, plan.ReasonFoundChanged, "")))
	for kind, want := range map[Kind]int{Stopped: 1, Redefined: 1, Missing: 0, Disk: 0} {
		if got := tries.About(Finding{Kind: kind, Address: "instance.a"}).N; got != want {
			t.Errorf("%s: %d tries, want %d", kind, got, want)
		}
	}
}

func TestSnapshotOfAnAttachedVolumeBacksOff(t *testing.T) {
	failed := at(0, state.Failed, plan.ReasonSnapshot, "it has failed")
	failed.Action, failed.Kind, failed.Volume = state.SnapshotOrBackup, state.OfDisks, &state.Volume{Address: "volume.v"}
	planned := &state.Operation{Action: failed.Action, Kind: failed.Kind, Volume: failed.Volume, Reason: failed.Reason}
	if tries := TriesOf(recordWith(failed)).Of(planned); !tries.Waits(failed.Ended) {
		t.Errorf("%+v", tries)
	}
}

// An instance that an operation touched after its host was observed yields no report.
func TestFindNothingHalfWay(t *testing.T) {
	in := &state.Instance{Address: "instance.a", UUID: "u", Host: "host.h", Phase: state.Active, Domain: "np-a"}
	now := *in
	settled := state.State{ClusterID: "c"}
	settled.Instances = settled.Instances.With("instance.a", in)
	settled.Hosts = settled.Hosts.With("host.h", &state.Host{Address: "host.h", Claimed: true})
	settled.Desired = state.NewDesired(&spec.Spec{
		Instances: []spec.Instance{{Address: "instance.a", State: spec.Running}},
	})
	settled = settled.Reindex()
	since := settled
	since.Instances = since.Instances.With("instance.a", &now)
	since = since.Reindex()
	seen := &observed.Host{Reachable: true, Claimed: true, Domains: []observed.Domain{
		{UUID: "u", Name: "np-a", Power: observed.PowerOff, Persistent: true, Cluster: "c", Address: "instance.a"},
	}}
	look := Baseline{
		State: settled, Before: settled, Shared: &observed.Fleet{},
		Files:    func(state.Pool) state.State { return settled },
		Instance: func(string) (spec.Address, bool) { return "", false },
		Ended:    func(string) bool { return false },
	}
	kindsAt := func(l Baseline) (all []Kind) {
		for _, f := range l.At("host.h", seen) {
			all = append(all, f.Kind)
		}
		return all
	}
	if diff := cmp.Diff([]Kind{Pool, Stopped}, kindsAt(look)); diff != "" {
		t.Errorf("at rest (-want +got):\n%s", diff)
	}
	look.Before = since
	if got := kindsAt(look); len(got) != 0 {
		t.Errorf("worked on since: %v", got)
	}
}

// A domain is identified by its UUID, even if the address in its stamp has since been renamed or its incarnation has
// ended.
func TestFindNothingStrangeInAnAddressOfBefore(t *testing.T) {
	st := state.State{ClusterID: "c"}
	st.Instances = st.Instances.With("instance.now", &state.Instance{
		Address: "instance.now", UUID: "lives", Host: "host.h", Phase: state.Building,
	})
	st = st.Reindex()
	look := Baseline{
		State: st, Before: st, Shared: &observed.Fleet{},
		Files:    func(state.Pool) state.State { return st },
		Instance: func(uuid string) (spec.Address, bool) { return "instance.now", uuid == "lives" },
		Ended:    func(uuid string) bool { return uuid == "over" },
	}
	for uuid, want := range map[string]int{"lives": 0, "over": 0, "unheard of": 1} {
		found := look.At("host.h", &observed.Host{Reachable: true, Claimed: true, Domains: []observed.Domain{
			{UUID: uuid, Name: "np-a", Power: observed.PowerOff, Persistent: true, Cluster: "c",
				Address: "instance.before"}}})
		if len(found) != want {
			t.Errorf("%s: %+v, want %d", uuid, found, want)
		}
	}
}
