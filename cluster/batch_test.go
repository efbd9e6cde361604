package cluster

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestBatchesGatherTheCallersOfTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		answered, waiting, returning int
		waits                        bool
	}{
		"a caller that is alone": {answered: 1},
		"all come back":          {answered: 3, waiting: 2, returning: 3},
		"more come":              {answered: 2, returning: 4},
		"one stays away":         {answered: 3, waiting: 2, returning: 2, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var q proposalQueue
				add := func(n int) {
					for range n {
						q.add(&proposal{done: make(chan struct{})})
					}
				}
				add(c.answered)
				batch, ended := q.take(), make(chan struct{})
				add(c.waiting)
				go func() {
					q.answer(batch)
					close(ended)
				}()
				<-batch[len(batch)-1].done
				add(c.returning)
				synctest.Wait()
				waits := true
				select {
				case <-ended:
					waits = false
				default:
				}
				<-ended
				if next := len(q.take()); waits != c.waits || next != c.waiting+c.returning {
					t.Errorf("waits: %t; the next batch has %d proposals", waits, next)
				}
			})
		})
	}
}

func TestConcurrentProposalsGetTheirOwnResults(t *testing.T) {
	n := open(t, newDir(t), Options{})
	var callers sync.WaitGroup
	for caller := range 10 {
		callers.Go(func() {
			for range 20 {
				commands := []state.Command{inventory(caller), {Start: &state.Start{Operation: "none"}}}
				refused := caller % 2
				commands[1], commands[refused] = commands[refused], commands[1]
				r, err := n.ProposeAll(t.Context(), commands...)
				if err != nil || r[refused].Refused == nil || r[1-refused].Refused != nil ||
					r[0].Index >= r[1].Index || n.State().Index < r[1].Index {
					t.Errorf("caller %d: %+v, %v", caller, r, err)
				}
			}
		})
	}
	callers.Wait()
}

// BenchmarkConcurrentProposals measures proposals by as many callers as a controller has workers.
func BenchmarkConcurrentProposals(b *testing.B) {
	n := open(b, newDir(b), Options{})
	var callers sync.WaitGroup
	b.ResetTimer()
	for caller := range 10 {
		callers.Go(func() {
			for i := caller; i < b.N; i += 10 {
				if _, err := n.Propose(b.Context(), inventory(i%1000)); err != nil {
					b.Error(err)
				}
			}
		})
	}
	callers.Wait()
}
