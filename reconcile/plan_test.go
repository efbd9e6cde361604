package reconcile

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// fixedRecord is a record whose state a test sets.
type fixedRecord struct {
	ReadOnly
	st state.State
}

func (f *fixedRecord) State() state.State { return f.st }

// TestAnEarlyProposalYieldsToANewerRecord: a plan is made from the record as it is when the hosts have answered.
func TestAnEarlyProposalYieldsToANewerRecord(t *testing.T) {
	rec := &fixedRecord{st: state.State{Index: 7}}
	propose := New(rec, &trackingDriver{}, Options{}).proposeAhead(&spec.Spec{}, plan.Options{})
	if first := propose(rec.st); first.Desired != propose(rec.st).Desired {
		t.Error("the proposal is made again for the same record")
	}
	newer := rec.st
	newer.Index++
	newer.Instances = newer.Instances.With("instance.a", &state.Instance{Address: "instance.a"})
	if got := propose(newer); got.Index != newer.Index || got.Instances.Len() != 1 {
		t.Errorf("proposed for entry %d, with %d instances", got.Index, got.Instances.Len())
	}
}
