package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestDataOfReleasesOpens goes on with the folders, the server's data and the archive that each release has written.
func TestDataOfReleasesOpens(t *testing.T) {
	tier.Of(t, tier.CI)
	dir, _ := filepath.Abs("testdata/released")
	all, _ := filepath.Glob(filepath.Join(dir, "*.tar.gz"))
	if !strings.Contains(strings.Join(all, " "), tooltest.PreviousRelease) {
		t.Errorf("the data of %s is missing: run %s/write", tooltest.PreviousRelease, dir)
	}
	for _, data := range all {
		release := strings.TrimSuffix(filepath.Base(data), ".tar.gz")
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			params := realTimeParams(filepath.Join(dir, "open.txtar"))
			params.Cmds["same-guests"] = sameGuests
			params.Setup = func(e *testscript.Env) error {
				e.Setenv("DATA", data)
				e.Setenv("HOME", e.WorkDir)
				return nil
			}
			params.Condition = func(name string) (bool, error) {
				lacking := map[string]string{"backups": "0488023", "image-content": "0488023 5b2f2de"}
				return !strings.Contains(lacking[name], release), nil
			}
			testscript.Run(t, params)
		})
	}
}

// sameGuests compares the status on the standard output with an earlier one: same-guests FILE
func sameGuests(ts *testscript.TestScript, _ bool, args []string) {
	var got, want struct {
		Cluster   string
		Revision  int
		Instances []struct {
			Address, Host, State, Flavor string
			Addresses                    []string
		}
		Volumes []struct{ Address, Instance string }
	}
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &got))
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &want))
	if diff := cmp.Diff(want, got); diff != "" || len(want.Instances) == 0 {
		ts.Fatalf("the status differs (-release +now):\n%s", diff)
	}
}
