package specdir

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// newHistory makes the commits a to e in a row, and x on top of a. It returns their checkouts: "a" is in a complete
// clone, and "a1" in one of depth 1. All have the same date, but e is later.
func newHistory(t *testing.T) func(name string) Checkout {
	tooltest.Need(t, "git", "sh")
	root := t.TempDir()
	cmd := exec.Command("sh", "-ec", `
		export GIT_CONFIG_GLOBAL=/dev/null GIT_COMMITTER_DATE=2026-01-01T00:00:00Z
		commit() { git -c user.name=Ann -c user.email=ann@example.org commit -q --allow-empty -m $1; git tag $1; }
		git init -q all; cd all
		for name in a b c d; do commit $name; done
		git checkout -q a; commit x
		git checkout -q d; GIT_COMMITTER_DATE=2026-01-02T00:00:00Z; commit e
		for name in a b c d e x; do
			git clone -q --single-branch --no-tags -b $name "file://$PWD" ../$name
			git clone -q --depth 1 -b $name "file://$PWD" ../${name}1
		done`)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	known := map[string]Checkout{}
	return func(name string) Checkout {
		clone, isEdited := strings.CutSuffix(name, "*")
		c, ok := known[clone]
		if dir := filepath.Join(root, clone); !ok {
			c = NewCheckout(dir, Commit(dir))
			known[clone] = c
		}
		if isEdited {
			c.Commit += editedSuffix
		}
		return c
	}
}

func TestStanding(t *testing.T) {
	checkout := newHistory(t)
	if c := checkout("b1"); c.Subject != "b" || c.Author != "Ann <ann@example.org>" || c.Committed.Year() != 2026 {
		t.Errorf("b is described as %+v", c)
	}
	for _, c := range []struct {
		applied, ours string // a star marks edits, and "-" a folder outside git
		want          string
		supersedes    bool
	}{
		{"a b", "b", "", false},
		{"a b", "d", "", true},
		{"a b", "d*", "", true},
		{"a b*", "d", "", false},
		{"a b", "c1", "", true},
		{"a b a", "b", "", false},
		{"a c", "b", "is older than", false},
		{"a c*", "b*", "is older than", false},
		{"c -", "b", "is older than", false},
		{"d", "b1", "is older than", false},
		{"c1", "b1", "is older than", false},
		{"d1", "a", "doesn't contain", false},
		{"c", "x", "doesn't contain", false},
		{"a1 d1", "a1", "was applied before", false},
		{"e1", "b1", "is dated before", false},
		{"a", "d1", "too little history", false},
	} {
		var kept []wire.Revision
		for i, name := range strings.Fields(c.applied) {
			rev := wire.Revision{Number: uint64(2*i + 2), Base: uint64(2 * i)}
			if name != "-" {
				rev.Commit, rev.Provenance = checkout(name).Commit, new(checkout(name).Provenance)
			}
			otherStack := wire.Revision{Number: rev.Number + 1, Commit: checkout("x").Commit}
			kept = append(kept, rev, otherStack)
		}
		ours, lineage := checkout(c.ours), Lineage(kept, uint64(len(kept)))
		s := ours.Review(lineage)
		if got := s.Behind + s.Unsure; !strings.Contains(got, c.want) || c.want == "" && got != "" ||
			ours.Supersedes(lineage) != c.supersedes {
			t.Errorf("%s after %s: %+v, supersedes: %v", c.ours, c.applied, s, ours.Supersedes(lineage))
		}
	}
}

// Whatever keeps git from telling is named, and holds a plan that destroys.
func TestUnreadableCheckout(t *testing.T) {
	tooltest.Need(t, "git", "sh")
	for damage, want := range map[string]string{
		"true": "",
		"git worktree add -q ../w; cd ..; rm -rf r; mv w r": "git says",
		"echo garbage > .git/HEAD":                          "git says",
		"echo garbage > .git/$(git symbolic-ref HEAD)":      "git says",
		"rm -rf .git/objects/??":                            "git says",
	} {
		dir := filepath.Join(t.TempDir(), "r")
		run := func(script string) {
			cmd := exec.Command("sh", "-ec", `export GIT_CONFIG_GLOBAL=/dev/null; mkdir -p "$0"; cd "$0"
				commit() { git -c user.name=Ann -c user.email=ann@example.org commit -q --allow-empty -m $1; }
				`+script, dir)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", script, err, out)
			}
		}
		if run("git init -q"); FindCheckout(dir).trouble != "" {
			t.Errorf("a new repository counts as unreadable: %s", FindCheckout(dir).trouble)
		}
		run("commit a")
		lineage := []wire.Revision{{Number: 1, Commit: Commit(dir)}}
		run("commit b; " + damage)
		c := FindCheckout(dir)
		if got := strings.Join(c.Review(lineage).Objections(Destroys), ""); !strings.Contains(got, want) ||
			want == "" && got != "" {
			t.Errorf("after %s: %q", damage, got)
		}
		if got := c.Review(lineage).Objections(Changes); got != nil {
			t.Errorf("after %s, a harmless plan is held: %q", damage, got)
		}
	}
}

func TestSilentGitIsNamed(t *testing.T) {
	tooltest.Need(t, "git")
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := askGit(ctx, t.TempDir(), "version"); err == nil || !strings.Contains(err.Error(), "hasn't answered") {
		t.Error(err)
	}
}

// A file of values counts as ignored if git can't tell, and git is never run among files that others have pushed.
func TestAutomaticFileOfAnUnreadableCheckout(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".git"), []byte("gitdir: gone\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !(Inputs{Dir: dir}).isIgnored("a.auto.npvars") || (Inputs{Dir: dir, Foreign: true}).isIgnored("a.auto.npvars") {
		t.Error("it is the other way round")
	}
}
