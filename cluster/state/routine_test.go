package state

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
)

// machineWithRoutine has the guest web0, whose schedule keeps one snapshot.
func machineWithRoutine(t *testing.T, level uint32) *machine {
	s := fleet(1, 1)
	m := machineWithSpec(t, s)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: level}})
	s.Instances[0].Backup = &spec.Backup{Interval: 24 * time.Hour, Keep: 1}
	m.take(s, createOp("create", web0, h0))
	m.run("create")
	return m
}

// ownRepair is the request that carryOutAs approves as the controller.
const ownRepair = RepairRequestPrefix + "1"

// carryOutAs approves one operation under a request ID, and ends it with a problem, which may be empty.
func (m *machine) carryOutAs(request string, op Operation, problem string) {
	m.t.Helper()
	c := m.approval(nil, op)
	c.Approve.Request = request
	if request == ownRepair {
		c.Approve.By = ByController
	}
	m.must(c)
	m.must(start(op.ID))
	m.must(finish(op.ID, problem))
}

func askedBackup(id string) Operation {
	return Operation{ID: id, Action: SnapshotOrBackup, Kind: MakeBackup, Instance: web0, Backup: &BackupJob{Asked: true}}
}

func TestWhichEventsAreRoutine(t *testing.T) {
	tend := func(kind Kind) Operation {
		return Operation{ID: "1", Action: TendBackups, Kind: kind, Backup: &BackupJob{Subject: "backup.b"}}
	}
	for name, tc := range map[string]struct {
		request string
		op      Operation
		problem string
		want    []Routine // of the approval and of the end
	}{
		"a reboot":        {"r", actionOp("1", Reboot, web0), "", []Routine{"", ""}},
		"a backup":        {"r", askedBackup("1"), "", []Routine{Uneventful, Uneventful}},
		"a failed backup": {"r", askedBackup("1"), "full", []Routine{Uneventful, Notable}},
		"a verification":  {"r", tend(VerifyBackups), "", []Routine{Uneventful, Uneventful}},
		"a deletion":      {"r", tend(DiscardBackups), "", []Routine{"", ""}},
		"a repair":        {ownRepair, actionOp("1", StartUp, web0), "", []Routine{Notable, Notable}},
		"a client's ID":   {RepairRequestPrefix + "2", actionOp("1", StartUp, web0), "", []Routine{"", ""}},
	} {
		for _, level := range []uint32{levelRealSize, levelDrift} {
			m, want := machineWithRoutine(t, level), tc.want
			if level < levelDrift {
				want = []Routine{"", ""}
			}
			before := m.st.LastEvent
			m.carryOutAs(tc.request, tc.op, tc.problem)
			var got []Routine
			for e := range m.st.EventsAfter(before) {
				got = append(got, e.Routine)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s at level %d (-want +got):\n%s", name, level, diff)
			}
		}
	}
}

func TestTheWholeLifeOfAScheduledSnapshotIsRoutine(t *testing.T) {
	m := machineWithRoutine(t, levelDrift)
	before := m.st.LastEvent
	m.runDailyBackup("monday", web0)
	m.runDailyBackup("tuesday", web0)
	_, trash := firstEntry(m.st.Trash)
	kinds := []string{trash.deletionEvent().Kind + " " + string(trash.deletionEvent().Routine)}
	for e := range m.st.EventsAfter(before) {
		if e.Kind != "clock" {
			kinds = append(kinds, e.Kind+" "+string(e.Routine))
		}
	}
	if text := strings.Join(kinds, ", "); strings.Count(text, string(Uneventful)) != 6 || len(kinds) != 6 {
		t.Errorf("the events are: %s", text)
	}
}

func TestRoutinePushesOutOnlyItsLike(t *testing.T) {
	m := machineWithRoutine(t, levelDrift)
	m.carryOutAs("by-hand", actionOp("reboot", Reboot, web0), "")
	m.carryOutAs("cron", askedBackup("failed"), "the pool is full")
	before := m.st
	night := transition{State: m.st}
	for i := range maxEvents {
		night.addEvent(Event{Kind: "operation", Address: web0, Routine: Uneventful})
		night.Index++
		if i < maxRequests {
			night.rememberRequest(&Approve{Request: fmt.Sprint(i)}, Uneventful)
		}
	}
	m.st = restoredFrom(t, night.State)
	for _, e := range before.History.All() {
		if _, kept := m.st.Event(e.Seq); kept == (e.Routine == Uneventful) {
			t.Errorf("kept: %t, for %+v", kept, e)
		}
	}
	for request, want := range map[string]bool{"by-hand": true, "cron": false} {
		if _, kept := m.st.RequestByID(request); kept != want {
			t.Errorf("the request %s is kept: %t", request, kept)
		}
	}
}

func TestATenantsBackupsPushOutNoOtherOperation(t *testing.T) {
	m := machineWithTeams(t)
	m.must(Command{RaiseLevel: &RaiseLevel{Level: levelDrift}})
	for i := range maxFinished + 1 {
		op := actionOp(fmt.Sprint("9-", i), Reboot, web0.In("ci"))
		if i > 0 {
			op.Action, op.Kind = SnapshotOrBackup, MakeBackup
		}
		op.Phase, op.Ended = Done, m.now.Add(time.Duration(i))
		m.st.Operations = m.st.Operations.With(op.ID, &op)
	}
	m.st = m.st.Reindex()
	m.must(m.requestOf("ci", ""))
	for id, want := range map[string]bool{"9-0": true, "9-1": false, "9-2": true} {
		if _, kept := m.st.Operations.Get(id); kept != want {
			t.Errorf("%s is kept: %t", id, kept)
		}
	}
}
