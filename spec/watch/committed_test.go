package watch

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// TestCommitted: a file that matches git's copy is complete, in every kind of repository and even without a git binary.
// Any other file may be half-saved.
func TestCommitted(t *testing.T) {
	tooltest.Need(t, "git")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GIT_CONFIG_SYSTEM", os.DevNull)
	for _, name := range []string{"GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_COMMITTER_NAME", "GIT_COMMITTER_EMAIL"} {
		t.Setenv(name, "a")
	}
	git := func(t *testing.T, dir string, args ...string) {
		t.Helper()
		if out, err := exec.Command("git", append([]string{"-C", dir}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	const whole, begun = "one\ntwo\nthree\n", "one\ntwo\n"
	// Each prepares a work tree in which prod/a holds whole, as git checked it out, and returns it.
	kinds := map[string]func(t *testing.T, dir string, init ...string) string{
		"plain": func(t *testing.T, dir string, init ...string) string {
			git(t, dir, append([]string{"init", "-q"}, init...)...)
			must(t, os.MkdirAll(filepath.Join(dir, "prod"), 0o755))
			must(t, os.WriteFile(filepath.Join(dir, "prod", "a"), []byte(whole), 0o644))
			must(t, os.WriteFile(filepath.Join(dir, "prod", "empty"), nil, 0o644))
			git(t, dir, "add", ".")
			git(t, dir, "commit", "-q", "-m", "whole")
			return dir
		},
	}
	kinds["SHA-256"] = func(t *testing.T, dir string, _ ...string) string {
		return kinds["plain"](t, dir, "--object-format=sha256")
	}
	kinds["index of version 4"] = func(t *testing.T, dir string, _ ...string) string {
		kinds["plain"](t, dir)
		git(t, dir, "update-index", "--index-version", "4")
		return dir
	}
	kinds["extended entries"] = func(t *testing.T, dir string, _ ...string) string {
		kinds["plain"](t, dir)
		must(t, os.WriteFile(filepath.Join(dir, "later"), nil, 0o644))
		git(t, dir, "add", "-N", "later")
		return dir
	}
	kinds["work tree of another"] = func(t *testing.T, dir string, _ ...string) string {
		kinds["plain"](t, dir)
		git(t, dir, "worktree", "add", "-q", dir+"-2")
		return dir + "-2"
	}
	kinds["submodule"] = func(t *testing.T, dir string, _ ...string) string {
		kinds["plain"](t, dir)
		outer := dir + "-outer"
		must(t, os.MkdirAll(outer, 0o755))
		git(t, outer, "init", "-q")
		git(t, outer, "-c", "protocol.file.allow=always", "submodule", "add", "-q", dir, "sub")
		return filepath.Join(outer, "sub")
	}
	kinds["sparse checkout"] = func(t *testing.T, dir string, _ ...string) string {
		kinds["plain"](t, dir)
		git(t, dir, "sparse-checkout", "set", "--sparse-index", "prod")
		return dir
	}
	for name, prepare := range kinds {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "tree")
			must(t, os.MkdirAll(dir, 0o755))
			dir = filepath.Join(prepare(t, dir), "prod")
			for _, path := range []string{os.Getenv("PATH"), "/nowhere"} { // without git, its index is enough
				t.Setenv("PATH", path)
				if !Committed(t.Context(), dir, "a", []byte(whole)) {
					t.Errorf("PATH %s: what git has isn't whole", path)
				}
				must(t, os.WriteFile(filepath.Join(dir, "a"), []byte(begun), 0o644))
				if Committed(t.Context(), dir, "a", []byte(begun)) || Committed(t.Context(), dir, "a", nil) ||
					Committed(t.Context(), dir, "unknown", []byte(whole)) {
					t.Errorf("PATH %s: half a file is whole", path)
				}
			}
		})
	}

	t.Run("line ends and filters", func(t *testing.T) {
		dir := kinds["plain"](t, t.TempDir())
		git(t, dir, "config", "core.autocrlf", "true")
		must(t, os.Remove(filepath.Join(dir, "prod", "a")))
		git(t, dir, "checkout", "-q", "--", "prod")
		content, err := os.ReadFile(filepath.Join(dir, "prod", "a"))
		must(t, err)
		if !strings.Contains(string(content), "\r\n") ||
			!Committed(t.Context(), filepath.Join(dir, "prod"), "a", content) {
			t.Errorf("%q, as git wrote it, isn't whole", content)
		}
	})

	t.Run("as in the commit, not in the index", func(t *testing.T) {
		dir := kinds["plain"](t, t.TempDir())
		must(t, os.WriteFile(filepath.Join(dir, "prod", "a"), []byte("other\n"), 0o644))
		git(t, dir, "add", ".")
		must(t, os.WriteFile(filepath.Join(dir, "prod", "a"), []byte(whole), 0o644))
		if !Committed(t.Context(), filepath.Join(dir, "prod"), "a", []byte(whole)) {
			t.Error("what the commit has isn't whole")
		}
	})

	t.Run("no repository", func(t *testing.T) {
		if Committed(t.Context(), t.TempDir(), "a", nil) {
			t.Error("git has nothing there")
		}
	})
}

// FuzzFindInIndex: reading terminates on any input.
func FuzzFindInIndex(f *testing.F) {
	f.Add([]byte("DIRC\x00\x00\x00\x02\x00\x00\x00\x01"), "a")
	f.Add(append([]byte("DIRC\x00\x00\x00\x04\x00\x00\x00\x02"), make([]byte, 200)...), "")
	f.Fuzz(func(_ *testing.T, index []byte, path string) { _, _ = findInIndex(index, path) })
}
