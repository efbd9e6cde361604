package state

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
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

// A member that knows only an earlier level could not run a new variant.
func TestReleasedLevelGetsNoNewActions(t *testing.T) {
	released := slices.DeleteFunc(Variants(), func(v Variant) bool { return v.level > Floor })
	if len(released) != 64 {
		t.Errorf("the previous release has 64 variants, and not %d: a new one needs an unreleased level", len(released))
	}
}
