package queue

import (
	"container/heap"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// lane is a state.Lane as the queue divides it further. Each has workers and a limit of its own.
type lane int

// The lanes, in the order in which they get workers.
const (
	laneEvacuations lane = iota
	laneReleased         // backups that have let their guests go; they limit themselves
	laneBackups          // backups that share the fleet's turns
	laneStreams          // likewise, for those that stream to buckets
	laneChecks
	laneMain
	lanes
)

func (it *Item) lane() lane {
	switch of := it.Op.Variant().Lane; {
	case it.stage != holding:
		return laneReleased
	case of == state.LaneEvacuation:
		return laneEvacuations
	case of == state.LaneCheck:
		return laneChecks
	case of != state.LaneCopy || !it.Op.SharesFleetsTurns():
		return laneMain
	case it.toBucket:
		return laneStreams
	}
	return laneBackups
}

func (q *Queue) makeReady(it *Item) {
	it.status, it.stage = ready, max(it.stage, stageOf(it.Op))
	heap.Push(&q.ready[it.lane()], it)
}

// CountRunning counts the operations that need a worker.
func (q *Queue) CountRunning() int { return q.running }

// CountReady counts the operations that Next has yet to try.
func (q *Queue) CountReady() (n int) {
	for _, waiting := range q.ready {
		n += waiting.Len()
	}
	return n
}

// maxChecks limits the readiness checks that run at once for each stack, so that no tenant holds up another's.
const maxChecks = 200

// Next marks the first operation that may start as running and returns it, or nil if there is none. limit applies to
// evacuations, and again to the main lane. Backups have the limit of wanted, the applied spec.
func (q *Queue) Next(limit int, wanted *state.Desired) *Item {
	for l := range lanes {
		if q.ready[l].Len() == 0 || !q.hasWorker(l, limit, wanted) {
			continue
		}
		if it := q.pop(&q.ready[l], wanted); it != nil {
			q.enterLane(it, l)
			return it
		}
	}
	return nil
}

// hasWorker reports whether the first ready operation of a lane may start.
func (q *Queue) hasWorker(l lane, limit int, wanted *state.Desired) bool {
	switch l {
	case laneEvacuations:
		return q.evacuating < limit
	case laneBackups, laneStreams:
		// A backup that has begun never waits for others, because the evacuation of its guest may be waiting for it.
		first := q.ready[l][0]
		_, total := q.countBackups(first)
		return first.Resumed || total < wanted.Spec.Backup.WithDefaults().ParallelTotal
	case laneMain:
		return q.running-q.evacuating-q.checking-len(q.backingUp)-q.atStage[storing]-q.atStage[stored] < limit
	}
	return true
}

func (q *Queue) enterLane(it *Item, l lane) {
	switch l {
	case laneEvacuations:
		q.evacuating++
	case laneReleased:
		q.atStage[it.stage]++
	case laneBackups, laneStreams:
		q.backingUp[it] = true
	case laneChecks:
		q.checking++
	}
}

func (q *Queue) pop(from *readyHeap, wanted *state.Desired) *Item {
	for from.Len() > 0 {
		it := heap.Pop(from).(*Item)
		if q.items[it.Op.ID] != it || it.status != ready {
			continue
		}
		block := limitOf(it.Op)
		if isCheck := it.lane() == laneChecks; isCheck && q.interrupts[block] >= maxChecks ||
			!isCheck && block != "" && !it.Resumed && q.interrupts[block] >= wanted.UpdateLimit(block) {
			// The record enforces this limit too, but would admit concurrent starts in any order.
			q.lineUp(it, block)
			continue
		}
		if it.Op.SharesFleetsTurns() && !it.Resumed && it.Op.From != "" {
			if onHost, _ := q.countBackups(it); onHost >= wanted.Spec.Backup.WithDefaults().ParallelPerHost {
				q.lineUp(it, it.hostLine()) // For the same reason: those that have missed a night are to come first.
				continue
			}
		}
		it.status, it.wanted = running, wanted
		q.running++
		q.interrupts[block]++
		q.advanceLine(block)
		return it
	}
	return nil
}

// limitOf returns the line in which an operation waits. Only the record counts readiness checks against their scope.
func limitOf(op *state.Operation) spec.Address {
	if op.Variant().Lane == state.LaneCheck {
		return spec.Address("checks of " + op.Owner())
	}
	return op.Block
}

func (q *Queue) lineUp(it *Item, at spec.Address) {
	if q.lines[at] == nil {
		q.lines[at] = &readyHeap{}
	}
	it.status = inLine
	heap.Push(q.lines[at], it)
}

// advanceLine makes the first operation in a block's line ready.
func (q *Queue) advanceLine(block spec.Address) {
	for line := q.lines[block]; line != nil && line.Len() > 0; {
		if it := heap.Pop(line).(*Item); q.items[it.Op.ID] == it {
			q.makeReady(it)
			return
		}
	}
	delete(q.lines, block)
}

// FreeSlot stops counting an operation that Next returned as running.
func (q *Queue) FreeSlot(it *Item) {
	q.running--
	q.leaveLane(it)
	block := limitOf(it.Op)
	q.interrupts[block]--
	if q.interrupts[block] == 0 {
		delete(q.interrupts, block)
	}
	q.advanceLine(block)
}

// leaveLane undoes enterLane.
func (q *Queue) leaveLane(it *Item) {
	switch it.lane() {
	case laneEvacuations:
		q.evacuating--
	case laneReleased:
		q.atStage[it.stage]--
	case laneBackups, laneStreams:
		delete(q.backingUp, it)
		q.advanceLine(it.hostLine())
	case laneChecks:
		q.checking--
	}
}

// readyHeap orders operations: resumed ones, then those that leave a dead host by priority, then as planned.
type readyHeap []*Item

func (h readyHeap) Len() int { return len(h) }

func (h readyHeap) Less(i, j int) bool {
	switch a, b := h[i], h[j]; {
	case a.Resumed != b.Resumed:
		return a.Resumed
	case a.Op.Kind.FromDead() != b.Op.Kind.FromDead():
		return a.Op.Kind.FromDead()
	case a.priority != b.priority:
		return a.priority > b.priority
	case a.approval != b.approval:
		return a.approval < b.approval
	case a.position != b.position:
		return a.position < b.position
	default:
		return a.Op.ID < b.Op.ID
	}
}

func (h readyHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *readyHeap) Push(x any)   { *h = append(*h, x.(*Item)) }

func (h *readyHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return last
}
