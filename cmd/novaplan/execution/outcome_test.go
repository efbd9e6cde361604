package execution

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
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
			op("5", "cancelled", "cancelled by alice"),
			op("6", "pending", ""),
		},
	})
	if len(got) != 1 || got[0].ID != "3" {
		t.Errorf("told are %+v, want 3 alone", got)
	}
}
