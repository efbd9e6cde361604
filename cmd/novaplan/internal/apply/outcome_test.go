package apply

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// TestCancelledWithCause: a cancelled operation is reported with its cause and nothing else.
func TestCancelledWithCause(t *testing.T) {
	op := func(id, phase, why string, after ...string) wire.Operation {
		return wire.Operation{ID: id, Phase: phase, Error: why, After: after}
	}
	got := cancelledWithCause(&wire.Result{
		Failed: []wire.Operation{op("1", "failed", "no answer")},
		Left: []wire.Operation{
			op("2", "cancelled", "1, which it comes after, failed", "1"),
			op("3", "cancelled", "it can't be started: host a is full", "0"),
			op("4", "cancelled", "3, which it comes after, was cancelled", "3"),
			{ID: "5", Phase: "cancelled", Error: "cancelled by alice", ByHand: true},
			op("6", "pending", ""),
		},
	})
	if len(got) != 1 || got[0].ID != "3" {
		t.Errorf("told are %+v, want 3 alone", got)
	}
}

func TestSummarizeSaysWhyAnOperationIsParked(t *testing.T) {
	var notes strings.Builder
	c := &cli.Context{Err: &notes, NoColor: true}
	outcome := Outcome{Result: &wire.Result{Left: []wire.Operation{
		{ID: "1", Instance: "instance.a", Action: "migrate", Phase: "running", Error: "the pool is read-only"},
		{ID: "2", Instance: "instance.b", Action: "migrate", Phase: "pending"},
		{ID: "3", Instance: "instance.c", Action: "migrate", Phase: "cancelled", Error: "cancelled", ByHand: true},
	}}}
	outcome.Summarize(c, nil, &wire.Plan{})
	want := "Unfinished: instance.a: migrate: the pool is read-only\n\n0 operations done, 3 not done.\n"
	if !strings.HasPrefix(notes.String(), want) {
		t.Errorf("got %q, want it to begin with %q", notes.String(), want)
	}
}
