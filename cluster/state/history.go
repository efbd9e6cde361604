package state

import "iter"

// OldestEvent returns the sequence number of the oldest kept event, or of the next event if the history is empty.
func (st State) OldestEvent() uint64 {
	if st.History.Len() == 0 {
		return st.LastEvent + 1
	}
	_, e := firstEntry(st.History)
	return e.Seq
}

// EventsAfter yields the kept events with a higher number than seq, in order.
func (st State) EventsAfter(seq uint64) iter.Seq[*Event] {
	return func(yield func(*Event) bool) {
		for _, e := range entriesFrom(st.History, eventKey(seq+1), "") {
			if !yield(e) {
				return
			}
		}
	}
}

// Event returns the event with a number, if it is kept.
func (st State) Event(seq uint64) (*Event, bool) { return st.History.Get(eventKey(seq)) }
