package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestTurnsAreShared(t *testing.T) {
	// A backup is "host:address", the most urgent first. An operation has its stage in front. The fleet has four turns.
	for name, c := range map[string]struct{ operations, due, want string }{
		"by urgency":                  {"", "a:x/i.1 a:i.2", "x/i.1"},
		"a host is busy":              {"reading:a:i.1", "a:i.2 b:i.3", "i.3"},
		"beside an upload":            {"stored:a:i.1 stored:a:i.2", "a:i.3", "i.3"},
		"beside one that is stored":   {"storing:a:i.1", "a:i.2", "i.2"},
		"but not beside two":          {"storing:a:i.1 storing:a:i.2", "a:i.3", ""},
		"a tenant had the last turn":  {"done:a:x/i.1", "a:x/i.2 a:y/i.3 a:i.4", "i.4"},
		"another tenant is next":      {"done:a:x/i.1", "a:x/i.2 a:y/i.3", "y/i.3"},
		"no turn stays unused":        {"done:a:x/i.1", "a:x/i.2", "x/i.2"},
		"behind a tenant's command":   {"asked:a:x/i.1", "a:i.2", "i.2"},
		"a tenant has half the turns": {"reading:a:x/i.1 reading:b:x/i.2", "c:x/i.3 d:y/i.4 e:i.5", "i.5 y/i.4"},
	} {
		given := &input.Given{
			Spec: &spec.Spec{Backup: spec.BackupLimits{ParallelTotal: 4}},
			Observed: &observed.Fleet{
				Hosts: map[spec.Address]*observed.Host{"a": {Reachable: true}, "b": {Reachable: true}},
			},
		}
		for n, word := range strings.Fields(c.operations) {
			op := backupAt(strings.Split(word, ":"))
			given.State.Operations = given.State.Operations.With(fmt.Sprint(n), op)
		}
		var due []*dueCopy
		for word := range strings.FieldsSeq(c.due) {
			host, address, _ := strings.Cut(word, ":")
			turn := Turn{Address: spec.Address(address), Rules: &spec.Backup{}}
			due = append(due, &dueCopy{Turn: turn, host: spec.Address(host)})
		}
		var got []string
		for _, b := range selectStartable(given, due) {
			got = append(got, string(b.Address))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// backupAt returns the operation of a backup, given its stage, host and instance.
func backupAt(words []string) *state.Operation {
	stage, host, address := words[0], spec.Address(words[1]), spec.Address(words[2])
	op := &state.Operation{
		Kind: state.MakeBackup, Instance: address, From: host, Phase: state.Running, Started: time.Unix(1, 0),
		Backup: &state.BackupJob{Asked: stage == "asked"},
	}
	switch stage {
	case "done":
		op.Phase = state.Done
	case "stored":
		op.From, op.Steps = "", []string{state.StepStored}
		fallthrough
	case "storing":
		op.Instance, op.Backup.Released = "", &state.Released{Guest: state.Instance{Address: address, Host: host}}
	}
	return op
}
