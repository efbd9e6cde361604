package draft

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

var update = flag.Bool("update", false, "rewrite testdata/variants.txt")

// predicates are the questions that the record and the planner ask about an operation.
var predicates = []struct {
	name  string
	holds func(*Job) bool
}{
	{"always-interrupts", func(j *Job) bool { return j.Op.Action.Interrupts() }},
	{"shuts-down", func(j *Job) bool { return j.Op.ShutsDown() }},
	{"disturbs", func(j *Job) bool { return DisturbsGuest(&j.Op) }},
	{"takes-away", (*Job).TakesGuestAway},
	{"starts", (*Job).StartsGuest},
	{"changes-power", (*Job).ChangesPower},
	{"watches", func(j *Job) bool { return j.Op.WatchesGuest() }},
	{"checked-after", (*Job).NeedsCheck},
	{"defines-anew", (*Job).DefinesAnew},
	{"redefines", func(j *Job) bool { return j.Op.Action.Redefines() }},
	{"exchanges-disks", func(j *Job) bool { return j.Op.Action.ExchangesDisks() }},
	{"ignores-disks", func(j *Job) bool { return j.Op.Action.IgnoresDisks() }},
	{"uses-recorded-disks", func(j *Job) bool { return j.Op.Action.UsesRecordedDisks() }},
	{"cancels-backup", func(j *Job) bool {
		backup := &state.Operation{Action: state.SnapshotOrBackup, Kind: state.MakeBackup, Backup: &state.BackupJob{}}
		return state.State{Level: state.Level}.GivesWay(backup, &j.Op)
	}},
}

// TestWhatEachVariantDoes shows all defaults of a new variant in one diff. An answer in brackets holds only if the plan
// shows the operation as a start, or as an interruption under its block's update limit.
func TestWhatEachVariantDoes(t *testing.T) {
	var got strings.Builder
	for _, v := range state.Variants() {
		op := state.Operation{Action: v.Action, Kind: v.Kind, OntoReplica: v.OntoReplica}
		plain, limited := &Job{Op: op}, &Job{Op: op, Change: &plan.Change{Action: plan.ActStart, Interrupts: true}}
		limited.Op.Block, limited.Op.Reason.Code = "instance.web", plan.ReasonRoll
		key := strings.TrimSpace(fmt.Sprint(op.Action, " ", op.Kind))
		if op.OntoReplica {
			key += " onto replica"
		}
		fmt.Fprintf(&got, "%-29s", key)
		if (state.State{Level: state.Floor}).CheckLevel(&spec.Spec{}, []state.Operation{op}) != nil {
			got.WriteString(" waits-for-upgrade")
		}
		for _, p := range predicates {
			switch {
			case p.holds(plain):
				got.WriteString(" " + p.name)
			case p.holds(limited):
				got.WriteString(" (" + p.name + ")")
			}
		}
		got.WriteString("\n")
	}
	const path = "testdata/variants.txt"
	if *update {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("check each answer, and accept them with -update (-want +got):\n%s", diff)
	}
}
