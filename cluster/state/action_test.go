package state

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/test/filltest"
	"github.com/novaplan/novaplan/spec"
)

func TestEveryActionHasOneRow(t *testing.T) {
	var declared []Action
	constant := regexp.MustCompile(`\w +(?:Action += |= Action\()"(.+?)"`)
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range constant.FindAllSubmatch(text, -1) {
			declared = append(declared, Action(m[1]))
		}
	}
	slices.Sort(declared)
	if diff := cmp.Diff(declared, slices.Sorted(slices.Values(Actions()))); diff != "" {
		t.Errorf("each action needs one row in actionTable (-constants +rows):\n%s", diff)
	}
}

func TestTablesNeedNoUnknownLevel(t *testing.T) {
	var s spec.Spec
	filltest.Fill(&s.Instances)
	for _, a := range Actions() {
		if level := LevelOf(&s, []Operation{{Action: a}}); level > Level {
			t.Fatalf("an attribute or the action %s needs level %d: raise Level", a, level)
		}
	}
}

// A member that knows only an earlier level could not run a new action.
func TestEarlierLevelsGetNoNewActions(t *testing.T) {
	got := map[uint32]int{}
	for _, row := range actionTable {
		if row.level < Level {
			got[row.level]++
		}
	}
	want := map[uint32]int{LevelMain: 15, LevelLifecycle: 15, LevelAdoption: 2, LevelTeams: 2, LevelRealSize: 1,
		LevelDrift: 2}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("a new action needs an unreleased level; actions by level (-want +got):\n%s", diff)
	}
}
