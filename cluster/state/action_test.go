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
	for _, v := range Variants() {
		if level := max(LevelOf(&s, nil), v.Level); level > Level {
			t.Fatalf("an attribute or the operation %q needs level %d: raise Level", v.Name, level)
		}
	}
}

// A member that knows only an earlier level could not run a new variant.
func TestEarlierLevelsGetNoNewActions(t *testing.T) {
	got := map[uint32]int{}
	for _, v := range Variants() {
		if v.Level < Level {
			got[v.Level]++
		}
	}
	want := map[uint32]int{LevelMain: 19, LevelLifecycle: 26, LevelContent: 1, LevelAdoption: 2, LevelIdentity: 1,
		LevelTeams: 4, LevelRealSize: 2, LevelDrift: 8, LevelFailover: 1}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("a new variant needs an unreleased level; variants by level (-want +got):\n%s", diff)
	}
}
