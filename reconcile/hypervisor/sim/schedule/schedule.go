// Package schedule keeps the tasks of simulated hosts in the order of their times.
package schedule

import (
	"container/heap"
	"time"
)

// Queue orders tasks by time, and those with the same time as they were added. A task can't be cancelled, so it must
// check that it still applies. The zero value is empty.
type Queue[T any] struct {
	entries entryHeap[T]
	added   int
}

// Add schedules a task.
func (q *Queue[T]) Add(at time.Time, task T) {
	q.added++
	heap.Push(&q.entries, entry[T]{at: at, seq: q.added, task: task})
}

// PopDue removes and returns the first task that is due.
func (q *Queue[T]) PopDue(now time.Time) (task T, ok bool) {
	if at, ok := q.NextTime(); !ok || at.After(now) {
		return task, false
	}
	return heap.Pop(&q.entries).(entry[T]).task, true
}

// NextTime returns the time of the first task, if there is one.
func (q *Queue[T]) NextTime() (time.Time, bool) {
	if len(q.entries) == 0 {
		return time.Time{}, false
	}
	return q.entries[0].at, true
}

type entry[T any] struct {
	at   time.Time
	seq  int
	task T
}

// entryHeap implements heap.Interface.
type entryHeap[T any] []entry[T]

func (e entryHeap[T]) Len() int { return len(e) }

func (e entryHeap[T]) Less(i, j int) bool {
	if !e[i].at.Equal(e[j].at) {
		return e[i].at.Before(e[j].at)
	}
	return e[i].seq < e[j].seq
}

func (e entryHeap[T]) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *entryHeap[T]) Push(x any)   { *e = append(*e, x.(entry[T])) }

func (e *entryHeap[T]) Pop() any {
	old := *e
	last := old[len(old)-1]
	old[len(old)-1] = entry[T]{}
	*e = old[:len(old)-1]
	return last
}
