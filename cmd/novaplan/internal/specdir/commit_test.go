package specdir

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// TestCommit: the history shows a plain commit ID only if the spec's files match that commit.
func TestCommit(t *testing.T) {
	tooltest.Need(t, "git")
	for name, value := range map[string]string{
		"GIT_CONFIG_GLOBAL": os.DevNull, "GIT_CONFIG_SYSTEM": os.DevNull,
		"GIT_AUTHOR_NAME": "a", "GIT_AUTHOR_EMAIL": "a", "GIT_COMMITTER_NAME": "a", "GIT_COMMITTER_EMAIL": "a",
	} {
		t.Setenv(name, value)
	}
	for name, c := range map[string]struct {
		change func(save func(path, text string), git func(args ...string))
		edited bool
	}{
		"as committed": {func(func(string, string), func(...string)) {}, false},
		"edited": {func(save func(string, string), _ func(...string)) {
			save("prod/my fleet.np.hcl", "b")
		}, true},
		"edited and staged": {func(save func(string, string), git func(...string)) {
			save("prod/my fleet.np.hcl", "b")
			git("add", ".")
		}, true},
		"a new file": {func(save func(string, string), _ func(...string)) { save("prod/new.np.hcl", "b") }, true},
		"a new file that is kept": {func(save func(string, string), git func(...string)) {
			save("prod/new.np.hcl", "b")
			git("add", ".")
			git("commit", "-qm", "b")
		}, false},
		"a removed file": {func(_ func(string, string), git func(...string)) {
			git("rm", "-q", "prod/my fleet.np.hcl")
		}, true},
		"what it reads": {func(save func(string, string), _ func(...string)) { save("shared/user.tftpl", "b") }, true},
		"what it doesn't": {func(save func(string, string), _ func(...string)) {
			save("prod/README.md", "b")
			save("other.np.hcl", "b")
		}, false},
		"a file that git is told of": {func(save func(string, string), _ func(...string)) {
			save("prod/secret.auto.npvars", "b")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			save := func(path, text string) {
				t.Helper()
				path = filepath.Join(root, path)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			git := func(args ...string) {
				t.Helper()
				if out, err := exec.Command("git",
					append([]string{"-C", root}, args...)...).CombinedOutput(); err != nil {
					t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
				}
			}
			dir := filepath.Join(root, "prod")
			save("prod/my fleet.np.hcl", "a")
			save("prod/README.md", "a")
			save("shared/user.tftpl", "a")
			save(".gitignore", "*.npvars\n")
			if got := Commit(dir); got != "" {
				t.Errorf("%q without a repository", got)
			}
			git("init", "-q")
			if got := Commit(dir); got != "" {
				t.Errorf("%q without a commit", got)
			}
			git("add", ".")
			git("commit", "-qm", "a")
			c.change(save, git)
			got := Commit(dir, filepath.Join(root, "shared/user.tftpl"))
			if hash := strings.TrimSuffix(got, editedSuffix); len(hash) != 40 || (hash != got) != c.edited {
				t.Errorf("%q, edited: %v", got, c.edited)
			}
		})
	}
}
