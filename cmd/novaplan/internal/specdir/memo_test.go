package specdir

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func TestMemoEndsWithWhatTheEvaluationSaw(t *testing.T) {
	const commit = "git init -q -b main m && git -C m add . && " +
		"git -C m -c user.name=a -c user.email=a@example.com commit -qm first"
	for name, tc := range map[string]struct {
		source, before, meanwhile string
		recalled                  bool
	}{
		"no change":                {"./m", "", "", true},
		"a new file in a module":   {"./m", "", "touch m/more.np.hcl", false},
		"a branch, which may move": {"git::./m?ref=main", commit, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("HOME", t.TempDir())
			t.Setenv("XDG_CACHE_HOME", t.TempDir())
			dir, l, c := t.TempDir(), &Loader{}, &cli.Context{}
			run := func(script string) {
				cmd := exec.Command("sh", "-c", script)
				cmd.Dir = dir
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
			}
			text := "host \"a\" {\n  uri = \"sim://a\"\n}\nmodule \"m\" {\n  source = \"" + tc.source + "\"\n}\n"
			if err := os.WriteFile(filepath.Join(dir, "main.np.hcl"), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			run("mkdir m && echo 'locals {}' >m/main.np.hcl; " + tc.before)
			folder, diags, err := l.Evaluate(t.Context(), c, dir)
			if err != nil || diags.HasErrors() {
				t.Fatal(err, diags)
			}
			fingerprint := l.FingerprintOf(c, folder)
			run(tc.meanwhile)
			Remember(fingerprint, 1)
			if _, ok := Recall[int](l, c, dir); ok != tc.recalled {
				t.Errorf("recalled: %t, want %t", ok, tc.recalled)
			}
		})
	}
}
