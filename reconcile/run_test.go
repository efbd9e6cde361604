package reconcile

import (
	"errors"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/internal/queue"
)

// emptyRecord is a record in which nothing happens.
type emptyRecord struct{ Record }

func (emptyRecord) State() state.State { return state.State{} }

// A refusal that arrives after its cause has ended must be retried. Otherwise some of six instances built one at a time
// would be skipped.
func TestLateRefusalIsTriedAgain(t *testing.T) {
	l := &loop{c: &Controller{rec: emptyRecord{}}, queue: queue.New()}
	var st state.State
	for _, id := range []string{"first", "second"} {
		st.Operations = st.Operations.With(id, &state.Operation{ID: id, To: "host.kvm1"})
	}
	l.queue.Scan(st)
	first, second := l.queue.Next(2, nil), l.queue.Next(2, nil)
	conclude := func(e workerResult) {
		t.Helper()
		if err := l.handleResult(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	conclude(workerResult{first, endFinal, nil})
	conclude(workerResult{second, endHeld, errors.New("host.kvm1 has 1 build under way")})
	if !l.resolveStall(t.Context()) || l.queue.Next(2, nil) != second {
		t.Fatal("the second is not tried again")
	}
	// This refusal comes with nothing else running, so it is final.
	conclude(workerResult{second, endHeld, errors.New("the host is gone")})
	if !l.stalled {
		t.Error("what is refused with nothing under way would be tried for ever")
	}
}
