package queue

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// stage says how much a running operation holds. Only backups get beyond the first.
type stage int

const (
	holding stage = iota // it has its subject
	storing              // see state.Operation.IsStoring
	stored               // see state.Operation.IsStored
	stages
)

func stageOf(op *state.Operation) stage {
	switch {
	case op.IsStored():
		return stored
	case op.IsStoring():
		return storing
	}
	return holding
}

// hostLine returns the line in which a backup waits for one of its host's turns.
func (it *Item) hostLine() spec.Address {
	if it.toBucket {
		return "streams of " + it.Op.From
	}
	return it.Op.From
}

// countBackups returns how many of the turns that a backup competes for are taken, on its host and in the fleet.
func (q *Queue) countBackups(it *Item) (onHost, total int) {
	for other := range q.backingUp {
		if other.toBucket != it.toBucket {
			continue
		}
		if total++; other.Op.From == it.Op.From {
			onHost++
		}
	}
	return onHost, total
}

// advanceStage frees what a running backup no longer holds, and reports whether it has reached a new stage.
func (q *Queue) advanceStage(it *Item, to stage) bool {
	if to <= it.stage || it.status != running {
		return false
	}
	q.leaveLane(it)
	it.stage = to
	q.atStage[to]++
	q.release(it)
	if to != stored {
		return true
	}
	for _, id := range q.dependents[it.Op.ID] { // They need the backup, but not its copy.
		if after := q.items[id]; after != nil && after.status == waiting {
			after.waits--
			if after.waits == 0 {
				q.makeReady(after)
			}
		}
	}
	delete(q.dependents, it.Op.ID)
	return true
}

// CountActive counts the running operations but for stored backups. Their uploads may take days, and their ends let
// nothing begin except what MayWaitForUpload.
func (q *Queue) CountActive() int { return q.running - q.atStage[stored] }

// IsUploading reports whether any stored backup is running.
func (q *Queue) IsUploading() bool { return q.atStage[stored] > 0 }

// MayWaitForUpload reports whether the record may refuse to start an operation until a stored backup has ended.
func MayWaitForUpload(op *state.Operation) bool { return op.Kind == state.DiscardBackups }
