package queue

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Queue holds the unfinished operations and tracks which are ready to start. It is not safe for concurrent use. No
// method walks all operations, so the cost of a change is proportional to the operations that it affects.
type Queue struct {
	items      map[string]*Item
	dependents map[string][]string // IDs of the operations that wait for each operation
	ready      [lanes]readyHeap
	evacuating int                              // those of running in laneEvacuations
	checking   int                              // those of running in laneChecks
	backingUp  map[*Item]bool                   // those of running that have a turn in laneBackups or laneStreams
	atStage    [stages]int                      // the running backups that have let their guests go
	refused    map[spec.Address]map[string]bool // held operations, by the host, block or instance they contend for
	held       map[string]bool                  // operations that the record refuses to start for now
	running    int
	interrupts map[spec.Address]int // running operations, by the block whose update limit applies
	parked     map[string]*Item
	fetching   map[*Item]context.CancelFunc
	// lines holds, by block, the operations that wait their turn under the update limit. The first in a line becomes
	// ready whenever another operation of its block starts, ends or is dropped, so a block with a line always has one
	// that is ready or running. Scheduled backups wait in the same way, by host.
	lines map[spec.Address]*readyHeap

	scanned   state.Map[*state.Operation] // the operations at the last scan
	recheck   []string                    // operations that the next scan examines even if unchanged
	cancelled []*Item                     // operations that a scan has found cancelled after they began
}

// Item is one operation in the queue.
type Item struct {
	Op      *state.Operation
	Resumed bool   // an earlier epoch began it, or it was parked
	Refusal string // reason for the last refusal
	// Fetched holds the results of its prefetch by image. It is nil before that.
	Fetched map[spec.Address]error
	Images  []*spec.Image // as they were when the prefetch began

	waits     int // number of unfinished prerequisites
	status    status
	stage     stage
	wanted    *state.Desired // the applied spec when it was last tried
	fenced    [2]bool        // whether its source and destination were fenced then
	cancelled bool           // a scan has seen its CancelReason
	toBucket  bool           // see state.State.StreamsToBucket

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

// New returns an empty queue.
func New() *Queue {
	return &Queue{
		items: map[string]*Item{}, dependents: map[string][]string{}, backingUp: map[*Item]bool{},
		refused: map[spec.Address]map[string]bool{}, held: map[string]bool{}, interrupts: map[spec.Address]int{},
		parked: map[string]*Item{}, lines: map[spec.Address]*readyHeap{}, fetching: map[*Item]context.CancelFunc{},
	}
}

// Scan adds the record's new operations, and removes and returns the withdrawn ones. changed reports whether there were
// any of either.
func (q *Queue) Scan(st state.State) (withdrawn []*state.Operation, changed bool) {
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
func (q *Queue) changedOperations(st state.State) []*state.Operation {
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

func (q *Queue) add(st state.State, op *state.Operation) {
	it := &Item{Op: op, Resumed: op.Phase != state.Pending, toBucket: st.StreamsToBucket(op)}
	it.approval, it.position = state.SplitID(op.ID)
	if op.Kind.FromDead() && st.Desired != nil && st.Desired.Index.Instances[op.Instance] != nil {
		it.priority = st.Desired.Index.Instances[op.Instance].Priority
	}
	if op.SharesFleetsTurns() && !op.IsScheduledCopy() {
		it.priority = -1 // A tenant that keeps asking for backups must not keep the scheduled ones waiting.
	}
	q.items[op.ID] = it
	for _, before := range op.After {
		if b, ok := st.Operations.Get(before); ok && b.Phase != state.Done && !b.IsStored() && !it.Resumed {
			it.waits++
			q.dependents[before] = append(q.dependents[before], op.ID)
		}
	}
	if it.waits == 0 {
		q.makeReady(it)
	}
}

// Done removes a finished operation and unblocks its dependents. It returns the dependents that ended with it.
func (q *Queue) Done(st state.State, it *Item) []*state.Operation {
	q.FreeSlot(it)
	q.release(it)
	return q.removeFinished(st, it.Op.ID)
}

// Withdraw removes an operation that the caller has cancelled. It returns the dependents that ended with it.
func (q *Queue) Withdraw(st state.State, id string) []*state.Operation {
	delete(q.held, id)
	return q.removeFinished(st, id)
}

func (q *Queue) removeFinished(st state.State, id string) []*state.Operation {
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

// drop removes an operation that ended without a worker running it.
func (q *Queue) drop(id string) {
	it := q.items[id]
	if cancel := q.fetching[it]; cancel != nil {
		cancel()
	}
	delete(q.parked, id)
	delete(q.held, id)
	for _, key := range contentionKeys(it.Op) {
		delete(q.refused[key], id)
	}
	delete(q.items, id)
	if it.lane() == laneChecks { // It may have held a place under the update limit.
		q.release(it)
	}
	q.advanceLine(limitOf(it.Op))
	q.advanceLine(it.hostLine())
}
