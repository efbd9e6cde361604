package driftcontrol

import (
	"container/heap"
	"time"
)

// schedule is a heap of the hosts that are not being observed, ordered by the time of their next observation.
type schedule []*watchedHost

// set sets when a host is due. A host that is being observed enters the heap only when that observation ends.
func (s *schedule) set(h *watchedHost, due time.Time) {
	s.remove(h)
	h.due = due
	if !h.observing {
		heap.Push(s, h)
	}
}

func (s *schedule) remove(h *watchedHost) {
	if h.position < len(*s) && (*s)[h.position] == h {
		heap.Remove(s, h.position)
	}
}

// next returns when the first host is due, or the zero time when there is none.
func (s schedule) next() time.Time {
	if len(s) == 0 {
		return time.Time{}
	}
	return s[0].due
}

// take removes and returns the most overdue host, or nil when none is due.
func (s *schedule) take(now time.Time) *watchedHost {
	if len(*s) == 0 || s.next().After(now) {
		return nil
	}
	return heap.Pop(s).(*watchedHost)
}

func (s schedule) Len() int           { return len(s) }
func (s schedule) Less(i, j int) bool { return s[i].due.Before(s[j].due) }

func (s schedule) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].position, s[j].position = i, j
}

func (s *schedule) Push(x any) {
	h := x.(*watchedHost)
	h.position = len(*s)
	*s = append(*s, h)
}

func (s *schedule) Pop() any {
	last := len(*s) - 1
	h := (*s)[last]
	(*s)[last] = nil
	*s = (*s)[:last]
	return h
}
