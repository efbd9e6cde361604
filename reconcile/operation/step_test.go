package operation

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// TestSequencesAreWellFormed checks what the runner relies on.
func TestSequencesAreWellFormed(t *testing.T) {
	for _, seq := range Steps() {
		name := string(seq.Action) + string(seq.Kind)
		names := map[string]bool{}
		final := false
		for i, s := range seq.Steps {
			if s.Name == "" || s.Do == nil || !strings.HasSuffix(s.Does, ".") {
				t.Errorf("%s: step %d %q lacks a name, a sentence or what it does", name, i, s.Name)
			}
			if names[s.Name] {
				t.Errorf("%s: two steps %q", name, s.Name)
			}
			names[s.Name] = true
			if final && s.Undo != nil {
				t.Errorf("%s: %q can be undone, after the point of no return", name, s.Name)
			}
			if s.Final && !s.Committed {
				t.Errorf("%s: %q is the point of no return and not committed", name, s.Name)
			}
			final = final || s.Final
		}
	}
}

// TestEveryActionHasASequence: every action that the planner can emit has steps.
func TestEveryActionHasASequence(t *testing.T) {
	for _, a := range state.Actions() {
		if !slices.ContainsFunc(Steps(), func(s Sequence) bool { return s.Action == a }) {
			t.Errorf("the action %s needs its steps in step.go", a)
		}
	}
	for _, op := range []state.Operation{
		{Action: state.Create}, {Action: state.Terminate}, {Action: state.Migrate, Kind: state.Live},
		{Action: state.Migrate, Kind: state.Cold}, {Action: state.Migrate, Kind: state.Evacuate},
		{Action: state.Migrate, Kind: state.RebuildElsewhere}, {Action: state.Create, Kind: state.Undelete},
		{Action: state.StartUp}, {Action: state.Stop},
		{Action: state.Pause}, {Action: state.Resume}, {Action: state.Suspend}, {Action: state.Redefine},
		{Action: state.Reboot, Kind: state.Soft}, {Action: state.Reboot, Kind: state.Hard},
		{Action: state.Resize}, {Action: state.Resize, Kind: state.Hot}, {Action: state.Resize, Kind: state.Revertible},
		{Action: state.Confirm}, {Action: state.Revert}, {Action: state.Rebuild}, {Action: state.Rescue},
		{Action: state.Unrescue},
		{Action: state.Shelve}, {Action: state.Create, Kind: state.Unshelve}, {Action: state.TakeSnapshot},
		{Action: state.CreateVolume}, {Action: state.DeleteVolume}, {Action: state.GrowVolume}, {Action: state.Attach},
		{Action: state.Detach}, {Action: state.MoveDisks},
		{Action: state.RestoreDomain}, {Action: state.ClaimHost}, {Action: state.Unclaim}, {Action: state.Forget},
	} {
		if _, err := sequenceOf(op); err != nil {
			t.Error(err)
		}
	}
}

// TestSourceIsLeftLast: no step before the point of no return takes anything from the source of a
// migration but its definition, and its disks go after it.
func TestSourceIsLeftLast(t *testing.T) {
	for _, kind := range []state.Kind{state.Live, state.Cold} {
		seq, err := sequenceOf(state.Operation{Action: state.Migrate, Kind: kind})
		if err != nil {
			t.Fatal(err)
		}
		at := func(name string) int {
			return slices.IndexFunc(seq.Steps, func(s Step) bool { return s.Name == name })
		}
		if moved, clean := at("moved"), at("clean"); moved < 0 || clean < moved || !seq.Steps[moved].Final {
			t.Errorf("%s: disks of the source go in step %d, the point of no return is %d", kind, clean, moved)
		}
		if start, moved := at("start"), at("moved"); kind == state.Cold && start < moved {
			t.Errorf("%s: it starts in step %d, before the source is left in %d", kind, start, moved)
		}
	}
}

// TestAStepIsNamedOnce: an error that begins with its step's name isn't given it once more.
func TestAStepIsNamedOnce(t *testing.T) {
	for said, want := range map[string]string{
		"image linux: wrong format":    "image linux: wrong format",
		"images can't be had":          "image: images can't be had",
		"host kvm1: the pool is full":  "image: host kvm1: the pool is full",
		"imagefs: permission denied":   "image: imagefs: permission denied",
		"the spec has no such network": "image: the spec has no such network",
	} {
		if got := wrapStepError("image", errors.New(said)).Error(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
