package reconcile

import (
	"container/heap"
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// queue holds the unfinished operations and tracks which are ready to start. Only the loop uses it. No method walks all
// operations, so the cost of a change is proportional to the operations that it affects.
type queue struct {
	items      map[string]*item
	dependents map[string][]string // IDs of the operations that wait for each operation
	ready      [lanes]readyHeap
	evacuating int                              // those of running in laneEvacuations
	checking   int                              // those of running in laneChecks
	backingUp  map[*item]bool                   // those of running that have a turn in laneBackups or laneStreams
	atStage    [stages]int                      // those of running that are backups and have let their guests go, by their stage
	refused    map[spec.Address]map[string]bool // held operations, by the host, block or instance they contend for
	held       map[string]bool                  // operations that the record refuses to start for now
	running    int
	interrupts map[spec.Address]int // running operations, by the block whose update limit applies
	parked     map[string]*item
	fetching   map[*item]context.CancelFunc
	// lines holds, by block, the operations that wait their turn under the update limit. The first in a line becomes
	// ready whenever another operation of its block starts, ends or is dropped, so a block with a line always has one
	// that is ready or running. Scheduled backups wait in the same way, by host.
	lines map[spec.Address]*readyHeap

	scanned   state.Map[*state.Operation] // the operations at the last scan
	recheck   []string                    // operations that the next scan examines even if unchanged
	cancelled []*item                     // operations that a scan has found cancelled after they began
}

// item is one operation in the queue.
type item struct {
	op        *state.Operation
	waits     int // number of unfinished prerequisites
	status    status
	stage     stage
	resumed   bool           // an earlier epoch began it, or it was parked
	wanted    *state.Desired // the spec in force when it was last tried
	fenced    [2]bool        // whether its source and destination were fenced then
	refusal   string         // reason for the last refusal
	cancelled bool           // a scan has seen its CancelReason
	toBucket  bool           // see state.State.StreamsToBucket
	// fetched holds the results of its prefetch by image. It is nil before that.
	fetched map[spec.Address]error
	images  []*spec.Image // as they were when the prefetch began

	priority           int    // of an instance that leaves a dead host; negative to stand back
	approval, position uint64 // parsed from the ID once, because the heap compares them many times
}

type status int

const (
	waiting status = iota // has unfinished prerequisites
	ready                 // can be tried
	held                  // refused by the record for now
	inLine                // waits under its block's update limit, or its host's limit of backups
	running
	parked   // waits for an unresponsive host
	fetching // waits for its images
)

func newQueue() *queue {
	return &queue{
		items: map[string]*item{}, dependents: map[string][]string{}, backingUp: map[*item]bool{},
		refused: map[spec.Address]map[string]bool{}, held: map[string]bool{}, interrupts: map[spec.Address]int{},
		parked: map[string]*item{}, lines: map[spec.Address]*readyHeap{}, fetching: map[*item]context.CancelFunc{},
	}
}

// scan adds the record's new operations, and removes and returns the withdrawn ones. changed reports whether there were
// any of either.
func (q *queue) scan(st state.State) (withdrawn []*state.Operation, changed bool) {
	for _, op := range q.changedOperations(st) {
		switch it := q.items[op.ID]; {
		case it == nil && !op.Phase.Final():
			q.add(st, op)
			changed = true
		case it == nil:
		case !op.Phase.Final():
			if op.CancelReason != "" && !it.cancelled {
				it.cancelled, q.cancelled = true, append(q.cancelled, it)
			}
			changed = q.advanceStage(it, stageOf(op)) || changed
		case it.status == running: // Its worker may still return with a refusal.
			q.recheck = append(q.recheck, op.ID)
		default:
			q.drop(op.ID)
			withdrawn, changed = append(withdrawn, op), true
		}
	}
	return withdrawn, changed
}

// changedOperations returns the operations that a scan has to examine.
func (q *queue) changedOperations(st state.State) []*state.Operation {
	var ops []*state.Operation
	for _, id := range q.recheck {
		if op, ok := st.Operations.Get(id); ok {
			ops = append(ops, op)
		}
	}
	for _, op := range state.Changed(q.scanned, st.Operations) {
		ops = append(ops, op)
	}
	q.scanned, q.recheck = st.Operations, nil
	return ops
}

func (q *queue) add(st state.State, op *state.Operation) {
	it := &item{op: op, resumed: op.Phase != state.Pending, toBucket: st.StreamsToBucket(op)}
	it.approval, it.position = state.SplitID(op.ID)
	if op.Kind.FromDead() && st.Desired != nil && st.Desired.Index.Instances[op.Instance] != nil {
		it.priority = st.Desired.Index.Instances[op.Instance].Priority
	}
	if op.SharesFleetsTurns() && !op.MakesBackup() {
		it.priority = -1 // A tenant that keeps asking for backups must not keep the scheduled ones waiting.
	}
	q.items[op.ID] = it
	for _, before := range op.After {
		if b, ok := st.Operations.Get(before); ok && b.Phase != state.Done && !b.IsStored() && !it.resumed {
			it.waits++
			q.dependents[before] = append(q.dependents[before], op.ID)
		}
	}
	if it.waits == 0 {
		q.makeReady(it)
	}
}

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

func (it *item) lane() lane {
	switch of := it.op.Variant().Lane; {
	case it.stage != holding:
		return laneReleased
	case of == state.LaneEvacuation:
		return laneEvacuations
	case of == state.LaneCheck:
		return laneChecks
	case of != state.LaneBackup || !it.op.SharesFleetsTurns():
		return laneMain
	case it.toBucket:
		return laneStreams
	}
	return laneBackups
}

func (q *queue) makeReady(it *item) {
	it.status, it.stage = ready, max(it.stage, stageOf(it.op))
	heap.Push(&q.ready[it.lane()], it)
}

func (q *queue) countReady() (n int) {
	for _, waiting := range q.ready {
		n += waiting.Len()
	}
	return n
}

// maxChecks limits the readiness checks that run at once for each stack, so that no tenant holds up another's.
const maxChecks = 200

// next marks the first operation that may start as running and returns it, or nil if there is none. limit applies to
// evacuations, and again to the main lane. Backups have the limit of wanted, the spec in force.
func (q *queue) next(limit int, wanted *state.Desired) *item {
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
func (q *queue) hasWorker(l lane, limit int, wanted *state.Desired) bool {
	switch l {
	case laneEvacuations:
		return q.evacuating < limit
	case laneBackups, laneStreams:
		// A backup that has begun never waits for others, because the evacuation of its guest may be waiting for it.
		first := q.ready[l][0]
		_, total := q.countBackups(first)
		return first.resumed || total < wanted.Spec.Backup.WithDefaults().ParallelTotal
	case laneMain:
		return q.running-q.evacuating-q.checking-len(q.backingUp)-q.atStage[storing]-q.atStage[stored] < limit
	}
	return true
}

func (q *queue) enterLane(it *item, l lane) {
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

func (q *queue) pop(from *readyHeap, wanted *state.Desired) *item {
	for from.Len() > 0 {
		it := heap.Pop(from).(*item)
		if q.items[it.op.ID] != it || it.status != ready {
			continue
		}
		block := limitOf(it.op)
		if isCheck := it.lane() == laneChecks; isCheck && q.interrupts[block] >= maxChecks ||
			!isCheck && block != "" && !it.resumed && q.interrupts[block] >= wanted.UpdateLimit(block) {
			// The record enforces this limit too, but would admit concurrent starts in any order.
			q.lineUp(it, block)
			continue
		}
		if it.op.SharesFleetsTurns() && !it.resumed && it.op.From != "" {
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

func (q *queue) lineUp(it *item, at spec.Address) {
	if q.lines[at] == nil {
		q.lines[at] = &readyHeap{}
	}
	it.status = inLine
	heap.Push(q.lines[at], it)
}

// advanceLine makes the first operation in a block's line ready.
func (q *queue) advanceLine(block spec.Address) {
	for line := q.lines[block]; line != nil && line.Len() > 0; {
		if it := heap.Pop(line).(*item); q.items[it.op.ID] == it {
			q.makeReady(it)
			return
		}
	}
	delete(q.lines, block)
}

// freeSlot stops counting an operation that next returned as running.
func (q *queue) freeSlot(it *item) {
	q.running--
	q.leaveLane(it)
	block := limitOf(it.op)
	q.interrupts[block]--
	if q.interrupts[block] == 0 {
		delete(q.interrupts, block)
	}
	q.advanceLine(block)
}

// leaveLane undoes enterLane.
func (q *queue) leaveLane(it *item) {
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

// done removes a finished operation and unblocks its dependents. It returns the dependents that ended with it.
func (q *queue) done(st state.State, it *item) []*state.Operation {
	q.freeSlot(it)
	q.release(it)
	return q.removeFinished(st, it.op.ID)
}

func (q *queue) removeFinished(st state.State, id string) []*state.Operation {
	delete(q.items, id)
	op, _ := st.Operations.Get(id)
	if op != nil && !op.Phase.Final() { // Its end was not committed.
		q.recheck = append(q.recheck, id)
	}
	var ended []*state.Operation
	for _, after := range q.dependents[id] {
		it := q.items[after]
		if it == nil || it.status != waiting {
			continue
		}
		now, ok := st.Operations.Get(after)
		switch {
		case !ok || now.Phase.Final():
			if ok {
				ended = append(ended, now)
			}
			ended = append(ended, q.removeFinished(st, after)...)
		case op == nil || op.Phase == state.Done:
			it.waits--
			if it.waits == 0 {
				q.makeReady(it)
			}
		}
	}
	delete(q.dependents, id)
	return ended
}

// hold sets aside an operation that the record refuses to start for now. It is retried when an operation that it may
// contend with ends.
func (q *queue) hold(it *item) {
	q.freeSlot(it)
	it.status = held
	q.held[it.op.ID] = true
	for _, key := range contentionKeys(it.op) {
		if q.refused[key] == nil {
			q.refused[key] = map[string]bool{}
		}
		q.refused[key][it.op.ID] = true
	}
}

// park sets aside an operation that waits for an unresponsive host.
func (q *queue) park(it *item) {
	q.freeSlot(it)
	q.parked[it.op.ID] = it
	it.status, it.resumed = parked, true
}

// retryParked makes parked operations ready again.
func (q *queue) retryParked() {
	for _, it := range q.parked {
		q.retry(it)
	}
}

// retryIfFenced makes parked operations ready that were last tried under another revision, which may fence their host,
// or before one of their hosts was fenced or came back.
func (q *queue) retryIfFenced(st state.State) {
	for _, it := range q.parked {
		fenced := [2]bool{
			st.HostFencing(it.op.From).Stage == state.HostFenced, st.HostFencing(it.op.To).Stage == state.HostFenced,
		}
		if it.wanted != st.Desired || it.fenced != fenced {
			it.fenced = fenced
			q.retry(it)
		}
	}
}

func (q *queue) retry(it *item) {
	delete(q.parked, it.op.ID)
	q.makeReady(it)
}

// unrelatedRetries is how many unrelated held operations are retried when an operation ends. A fleet-wide limit may
// have held them.
const unrelatedRetries = 4

// release retries the held operations that the finished one may have blocked.
func (q *queue) release(it *item) {
	for _, key := range contentionKeys(it.op) {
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

// releaseAll retries all held operations.
func (q *queue) releaseAll() {
	for id := range q.held {
		q.unhold(id)
	}
}

func (q *queue) unhold(id string) {
	delete(q.held, id)
	it := q.items[id]
	if it == nil || it.status != held {
		return
	}
	for _, key := range contentionKeys(it.op) {
		delete(q.refused[key], id)
		if len(q.refused[key]) == 0 {
			delete(q.refused, key)
		}
	}
	q.makeReady(it)
}

// drop removes an operation that ended without a worker running it.
func (q *queue) drop(id string) {
	it := q.items[id]
	if cancel := q.fetching[it]; cancel != nil {
		cancel()
	}
	delete(q.parked, id)
	delete(q.held, id)
	for _, key := range contentionKeys(it.op) {
		delete(q.refused[key], id)
	}
	delete(q.items, id)
	if it.lane() == laneChecks { // It may have held a place under the update limit.
		q.release(it)
	}
	q.advanceLine(limitOf(it.op))
	q.advanceLine(it.hostLine())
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

// readyHeap orders operations: resumed ones, then those that leave a dead host by priority, then as planned.
type readyHeap []*item

func (h readyHeap) Len() int { return len(h) }

func (h readyHeap) Less(i, j int) bool {
	switch a, b := h[i], h[j]; {
	case a.resumed != b.resumed:
		return a.resumed
	case a.op.Kind.FromDead() != b.op.Kind.FromDead():
		return a.op.Kind.FromDead()
	case a.priority != b.priority:
		return a.priority > b.priority
	case a.approval != b.approval:
		return a.approval < b.approval
	case a.position != b.position:
		return a.position < b.position
	default:
		return a.op.ID < b.op.ID
	}
}

func (h readyHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *readyHeap) Push(x any)   { *h = append(*h, x.(*item)) }

func (h *readyHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return last
}
