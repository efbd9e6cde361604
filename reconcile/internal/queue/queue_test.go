package queue

import (
	"fmt"
	"math"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

// rollingUpdate returns a record with n operations that go one at a time, and a queue that has scanned it.
func rollingUpdate(n int) (state.State, *Queue) {
	var st state.State
	for i := range n {
		id := state.OperationID(st, i+1)
		st.Operations = st.Operations.With(id, &state.Operation{ID: id, Block: "instance.web", Phase: state.Pending})
	}
	q := New()
	q.Scan(st)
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
		it := q.Next(math.MaxInt, nil)
		if it == nil || it.Op.ID != state.OperationID(st, i+1) || q.Next(math.MaxInt, nil) != nil {
			t.Fatalf("turn %d is not that of its operation alone: %+v", i+1, it)
		}
		st = withPhase(st, it.Op.ID, state.Done)
		q.Done(st, it)
		if scanned, tried := len(q.changedOperations(st)), q.CountReady(); scanned != 1 || tried > 1 {
			t.Fatalf("after the end of %s, %d operations are scanned and %d tried", it.Op.ID, scanned, tried)
		}
	}
	if len(q.items)+len(q.lines) > 0 {
		t.Errorf("%d operations and %d lines are left", len(q.items), len(q.lines))
	}
}

func TestWithdrawnWhileItsStartIsRefused(t *testing.T) {
	st, q := rollingUpdate(1)
	it := q.Next(math.MaxInt, nil)
	st = withPhase(st, it.Op.ID, state.Cancelled)
	q.Scan(st)
	q.Hold(it)
	if withdrawn, _ := q.Scan(st); len(withdrawn) != 1 || len(q.held) != 0 {
		t.Errorf("%d are told as withdrawn, %d are held", len(withdrawn), len(q.held))
	}
}

func TestAnEndThatWasNotCommittedIsTriedAgain(t *testing.T) {
	st, q := rollingUpdate(1)
	q.Done(st, q.Next(math.MaxInt, nil))
	if q.Scan(st); q.Next(math.MaxInt, nil) == nil {
		t.Error("a pending operation is forgotten")
	}
}

func TestALineGoesOnWhenItsFirstIsWithdrawn(t *testing.T) {
	st, q := rollingUpdate(3)
	first := q.Next(math.MaxInt, nil)
	q.Next(math.MaxInt, nil)
	st = withPhase(st, "1-1", state.Done)
	q.Done(st, first)
	q.Scan(withPhase(st, "1-2", state.Cancelled))
	if it := q.Next(math.MaxInt, nil); it == nil || it.Op.ID != "1-3" {
		t.Errorf("the next one is %+v", it)
	}
}

// BenchmarkQueue measures a rolling update, in which the record is scanned after each operation.
func BenchmarkQueue(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				st, q := rollingUpdate(n)
				for it := q.Next(math.MaxInt, nil); it != nil; it = q.Next(math.MaxInt, nil) {
					q.Next(math.MaxInt, nil)
					st = withPhase(st, it.Op.ID, state.Done)
					q.Done(st, it)
					q.Scan(st)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/operation")
		})
	}
}
