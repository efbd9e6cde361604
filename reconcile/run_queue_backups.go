package reconcile

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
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
func (it *item) hostLine() spec.Address {
	if it.toBucket {
		return "streams of " + it.op.From
	}
	return it.op.From
}

// countBackups returns how many of the turns that a backup competes for are taken, on its host and in the fleet.
func (q *queue) countBackups(it *item) (onHost, total int) {
	for other := range q.backingUp {
		if other.toBucket != it.toBucket {
			continue
		}
		if total++; other.op.From == it.op.From {
			onHost++
		}
	}
	return onHost, total
}

// advanceStage frees what a running backup no longer holds, and reports whether it has reached a new stage.
func (q *queue) advanceStage(it *item, to stage) bool {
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
	for _, id := range q.dependents[it.op.ID] { // They need the backup, but not its copy.
		if after := q.items[id]; after != nil && after.status == waiting {
			after.waits--
			if after.waits == 0 {
				q.makeReady(after)
			}
		}
	}
	delete(q.dependents, it.op.ID)
	return true
}

// countActive counts the running operations but for stored backups. Their uploads may take days, and their ends let
// nothing begin except what mayWaitForUpload.
func (q *queue) countActive() int { return q.running - q.atStage[stored] }

func mayWaitForUpload(op *state.Operation) bool { return op.Kind == state.DiscardBackups }

// needsUploads reports whether any of the operations can still make progress while only stored backups are running.
func (c *Controller) needsUploads(ids []string) bool {
	st := c.rec.State()
	return slices.ContainsFunc(ids, func(id string) bool {
		op, ok := st.Operations.Get(id)
		return ok && !op.Phase.Final() && (op.IsReleased() || mayWaitForUpload(op))
	})
}

// explainWait tells followers why the record refuses to start an operation on backups, whenever that reason is new.
func (l *loop) explainWait(it *item, refusal error) {
	if it.op.Backup == nil || it.op.MakesBackup() || it.refusal == refusal.Error() {
		return
	}
	if why := l.c.rec.State().WhyBackupWaits(it.op); why != "" {
		l.c.feed.send(planner.Progress{
			At: time.Now(), Operation: *it.op, Step: state.StepNote, Message: "pending: " + why,
		})
	}
}
