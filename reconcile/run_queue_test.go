package reconcile

import (
	"fmt"
	"math"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// rollingUpdate returns a record with n operations that go one at a time, and a queue that has scanned it.
func rollingUpdate(n int) (state.State, *queue) {
	var st state.State
	for i := range n {
		id := state.OperationID(st, i+1)
		st.Operations = st.Operations.With(id, &state.Operation{ID: id, Block: "instance.web", Phase: state.Pending})
	}
	q := newQueue()
	q.scan(st)
	return st, q
}

func withPhase(st state.State, id string, phase state.Phase) state.State {
	st.Operations = st.Operations.With(id, &state.Operation{ID: id, Phase: phase})
	return st
}

func TestAnEndTouchesOneOtherOperation(t *testing.T) {
	const n = 2000
	st, q := rollingUpdate(n)
	for i := range n {
		it := q.next(math.MaxInt, nil)
		if it == nil || it.op.ID != state.OperationID(st, i+1) || q.next(math.MaxInt, nil) != nil {
			t.Fatalf("turn %d is not that of its operation alone: %+v", i+1, it)
		}
		st = withPhase(st, it.op.ID, state.Done)
		q.done(st, it)
		if scanned, tried := len(q.changedOperations(st)), q.countReady(); scanned != 1 || tried > 1 {
			t.Fatalf("after the end of %s, %d operations are scanned and %d tried", it.op.ID, scanned, tried)
		}
	}
	if len(q.items)+len(q.lines) > 0 {
		t.Errorf("%d operations and %d lines are left", len(q.items), len(q.lines))
	}
}

func TestWithdrawnWhileItsStartIsRefused(t *testing.T) {
	st, q := rollingUpdate(1)
	it := q.next(math.MaxInt, nil)
	st = withPhase(st, it.op.ID, state.Cancelled)
	q.scan(st)
	q.hold(it)
	if withdrawn, _ := q.scan(st); len(withdrawn) != 1 || len(q.held) != 0 {
		t.Errorf("%d are told as withdrawn, %d are held", len(withdrawn), len(q.held))
	}
}

func TestAnEndThatWasNotCommittedIsTriedAgain(t *testing.T) {
	st, q := rollingUpdate(1)
	q.done(st, q.next(math.MaxInt, nil))
	if q.scan(st); q.next(math.MaxInt, nil) == nil {
		t.Error("a pending operation is forgotten")
	}
}

func TestALineGoesOnWhenItsFirstIsWithdrawn(t *testing.T) {
	st, q := rollingUpdate(3)
	first := q.next(math.MaxInt, nil)
	q.next(math.MaxInt, nil)
	st = withPhase(st, "1-1", state.Done)
	q.done(st, first)
	q.scan(withPhase(st, "1-2", state.Cancelled))
	if it := q.next(math.MaxInt, nil); it == nil || it.op.ID != "1-3" {
		t.Errorf("the next one is %+v", it)
	}
}

// BenchmarkQueue measures a rolling update, in which the record is scanned after each operation.
func BenchmarkQueue(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				st, q := rollingUpdate(n)
				for it := q.next(math.MaxInt, nil); it != nil; it = q.next(math.MaxInt, nil) {
					q.next(math.MaxInt, nil)
					st = withPhase(st, it.op.ID, state.Done)
					q.done(st, it)
					q.scan(st)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/operation")
		})
	}
}
