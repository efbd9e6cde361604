package sim

import (
	"container/heap"
	"time"
)

// taskQueue orders tasks by time, and those with the same time as they were added. A task can't be cancelled, so it
// must check that it still applies. The zero value is empty.
type taskQueue struct {
	entries taskHeap
	added   int
	cause   Cause // of the present step; new tasks inherit it
}

// Add schedules a task.
func (q *taskQueue) Add(at time.Time, task func(*txn)) {
	q.added++
	cause := q.cause
	heap.Push(&q.entries, scheduledTask{at: at, seq: q.added, task: func(t *txn) { t.runAs(cause, task) }})
}

// PopDue removes and returns the first task that is due.
func (q *taskQueue) PopDue(now time.Time) (task func(*txn), ok bool) {
	if at, ok := q.NextTime(); !ok || at.After(now) {
		return task, false
	}
	return heap.Pop(&q.entries).(scheduledTask).task, true
}

// NextTime returns the time of the first task, if there is one.
func (q *taskQueue) NextTime() (time.Time, bool) {
	if len(q.entries) == 0 {
		return time.Time{}, false
	}
	return q.entries[0].at, true
}

type scheduledTask struct {
	at   time.Time
	seq  int
	task func(*txn)
}

// taskHeap implements heap.Interface.
type taskHeap []scheduledTask

func (e taskHeap) Len() int { return len(e) }

func (e taskHeap) Less(i, j int) bool {
	if !e[i].at.Equal(e[j].at) {
		return e[i].at.Before(e[j].at)
	}
	return e[i].seq < e[j].seq
}

func (e taskHeap) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *taskHeap) Push(x any)   { *e = append(*e, x.(scheduledTask)) }

func (e *taskHeap) Pop() any {
	old := *e
	last := old[len(old)-1]
	old[len(old)-1] = scheduledTask{}
	*e = old[:len(old)-1]
	return last
}
