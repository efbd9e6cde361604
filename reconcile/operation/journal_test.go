package operation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestFileWithoutEntryIsNotCreated(t *testing.T) {
	r := &Runner{
		op:   state.Operation{Action: state.Shelve, Pool: state.Pool{Path: "/q"}, Steps: []string{"files x"}},
		inst: &state.Instance{UUID: "u", Host: "host.a", Pool: state.Pool{Path: "/p"}},
	}
	r.inst.Disks = []state.Disk{{Role: "root", Path: "/p/root.qcow2", Format: "qcow2"}}
	ofOtherAttempt := r.refOf("host.a", r.journal().DiskImages("y")[0])
	if _, err := r.hostToCreate(t.Context(), ofOtherAttempt); !isAnyOf(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func TestOnlyTheJournalReadsSteps(t *testing.T) {
	names, _ := filepath.Glob("*.go")
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") && strings.Contains(string(text), "op.Steps") {
			t.Errorf("%s: only package journal reads an operation's steps", name)
		}
	}
}
