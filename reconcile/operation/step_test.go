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

func TestEveryVariantHasASequence(t *testing.T) {
	for _, v := range state.Variants() {
		_, err := sequenceOf(state.Operation{Action: v.Action, Kind: v.Kind, OntoReplica: v.OntoReplica})
		if err != nil && v.Action != state.Barrier {
			t.Errorf("%q needs a row in sequence.go: %v", v.Name, err)
		}
	}
	for _, seq := range Steps() {
		if !slices.ContainsFunc(state.Variants(), func(v state.Variant) bool {
			return v.Action == seq.Action && v.Kind == seq.Kind && v.OntoReplica == seq.OntoReplica
		}) {
			t.Errorf("%s %s needs a row in state's table of actions", seq.Kind, seq.Action)
		}
	}
}

// TestRulesFollowTheVariant checks the rules whose absence would be silent, and could cost a guest or a disk.
func TestRulesFollowTheVariant(t *testing.T) {
	for _, seq := range Steps() {
		v := (&state.Operation{Action: seq.Action, Kind: seq.Kind, OntoReplica: seq.OntoReplica}).Variant()
		isFinal := slices.ContainsFunc(seq.Steps, func(s Step) bool { return s.Final })
		isBound := slices.ContainsFunc(seq.Steps, func(s Step) bool { return s.Name == seq.Binding.Step })
		if seq.Binding.Step != "" && !isBound {
			t.Errorf("%s has no step %q, which its Binding names", v.Name, seq.Binding.Step)
		}
		if (v.Guest != state.GuestUntouched || v.Definition != state.DefinitionKept) && !isFinal && !isBound {
			t.Errorf("%s changes a guest or its definition, so it needs a Final step or a Binding", v.Name)
		}
		if v.Action.ExchangesDisks() && (!seq.CommitsBuild || !seq.CommitsUndo || seq.Result == nil) {
			t.Errorf("%s exchanges disks, so it needs the rules of an exchange", v.Name)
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
