package sim

import (
	"container/heap"
	"time"
)

// task is a function that is scheduled for a time. It can't be cancelled, so it must check that it still applies.
type task struct {
	at  time.Time
	seq int // orders tasks with the same time
	run func(*txn)
}

// schedule orders tasks by time.
type schedule struct {
	tasks taskHeap
	seq   int
}

func (a *schedule) add(at time.Time, run func(*txn)) {
	a.seq++
	heap.Push(&a.tasks, task{at: at, seq: a.seq, run: run})
}

// popDue removes and returns the first task that is due.
func (a *schedule) popDue(now time.Time) (task, bool) {
	if at, ok := a.nextTime(); !ok || at.After(now) {
		return task{}, false
	}
	return heap.Pop(&a.tasks).(task), true
}

func (a *schedule) nextTime() (time.Time, bool) {
	if len(a.tasks) == 0 {
		return time.Time{}, false
	}
	return a.tasks[0].at, true
}

// taskHeap implements heap.Interface.
type taskHeap []task

func (e taskHeap) Len() int { return len(e) }

func (e taskHeap) Less(i, j int) bool {
	if !e[i].at.Equal(e[j].at) {
		return e[i].at.Before(e[j].at)
	}
	return e[i].seq < e[j].seq
}

func (e taskHeap) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *taskHeap) Push(x any)   { *e = append(*e, x.(task)) }

func (e *taskHeap) Pop() any {
	old := *e
	last := old[len(old)-1]
	old[len(old)-1] = task{}
	*e = old[:len(old)-1]
	return last
}
