package queue

import (
	"iter"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Hold sets aside an operation that the record refuses to start for now. It is retried when an operation that it may
// contend with ends.
func (q *Queue) Hold(it *Item) {
	q.FreeSlot(it)
	it.status = held
	q.held[it.Op.ID] = true
	for _, key := range contentionKeys(it.Op) {
		if q.refused[key] == nil {
			q.refused[key] = map[string]bool{}
		}
		q.refused[key][it.Op.ID] = true
	}
}

// HasHeld reports whether any operation is held.
func (q *Queue) HasHeld() bool { return len(q.held) > 0 }

// HeldInVain yields the held operations that can be waiting for neither an image nor an upload. The caller may withdraw
// them meanwhile.
func (q *Queue) HeldInVain() iter.Seq[*Item] {
	return func(yield func(*Item) bool) {
		for id := range q.held {
			it := q.items[id]
			if !q.isFetchingFor(it.Op) && (q.running == 0 || !MayWaitForUpload(it.Op)) && !yield(it) {
				return
			}
		}
	}
}

// Park sets aside an operation that waits for an unresponsive host.
func (q *Queue) Park(it *Item) {
	q.FreeSlot(it)
	q.parked[it.Op.ID] = it
	it.status, it.Resumed = parked, true
}

// HasParked reports whether any operation is parked.
func (q *Queue) HasParked() bool { return len(q.parked) > 0 }

// TakeCancelled returns the operations that scans have found cancelled since the last call. It makes the parked ones
// ready, because only a worker can undo them.
func (q *Queue) TakeCancelled() []*Item {
	cancelled := q.cancelled
	q.cancelled = nil
	for _, it := range cancelled {
		if it.status == parked {
			q.retry(it)
		}
	}
	return cancelled
}

// RetryParked makes parked operations ready again.
func (q *Queue) RetryParked() {
	for _, it := range q.parked {
		q.retry(it)
	}
}

// RetryIfFenced makes parked operations ready that were last tried under another revision, which may fence their host,
// or before one of their hosts was fenced or came back.
func (q *Queue) RetryIfFenced(st state.State) {
	for _, it := range q.parked {
		fenced := [2]bool{
			st.HostFencing(it.Op.From).Stage == state.HostFenced, st.HostFencing(it.Op.To).Stage == state.HostFenced,
		}
		if it.wanted != st.Desired || it.fenced != fenced {
			it.fenced = fenced
			q.retry(it)
		}
	}
}

func (q *Queue) retry(it *Item) {
	delete(q.parked, it.Op.ID)
	q.makeReady(it)
}

// unrelatedRetries is how many unrelated held operations are retried when an operation ends. A fleet-wide limit may
// have held them.
const unrelatedRetries = 4

// release retries the held operations that the finished one may have blocked.
func (q *Queue) release(it *Item) {
	for _, key := range contentionKeys(it.Op) {
		for id := range q.refused[key] {
			q.unhold(id)
		}
	}
	n := 0
	for id := range q.held {
		if n++; n > unrelatedRetries {
			break
		}
		q.unhold(id)
	}
}

// ReleaseAll retries all held operations.
func (q *Queue) ReleaseAll() {
	for id := range q.held {
		q.unhold(id)
	}
}

func (q *Queue) unhold(id string) {
	delete(q.held, id)
	it := q.items[id]
	if it == nil || it.status != held {
		return
	}
	for _, key := range contentionKeys(it.Op) {
		delete(q.refused[key], id)
		if len(q.refused[key]) == 0 {
			delete(q.refused, key)
		}
	}
	q.makeReady(it)
}

// contentionKeys lists the hosts, block and instance for which an operation may contend with others.
func contentionKeys(op *state.Operation) []spec.Address {
	var keys []spec.Address
	op = op.WithGuest()
	for _, key := range []spec.Address{op.From, op.To, op.Block, op.Instance} {
		if key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}
