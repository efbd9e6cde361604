package state

import (
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/spec"
)

// Limits on how much history the record keeps.
const (
	MaxRevisions        = 100
	maxFinished         = 10_000         // operations of a tenant
	keepFinished        = 24 * time.Hour // the next Approve drops operations that ended earlier
	purgeDelayAfterJump = 24 * time.Hour // how long purges wait after a clock jump
)

// Apply returns the state after one committed entry, and the result of its command. A refused command only advances
// Index, Term and the clock. Apply never fails, because DecodeCommand has already rejected any entry that this binary
// does not understand.
func Apply(st State, e Entry) (State, Result) {
	before := st
	before.advance(e)
	t := transition{State: before, entry: e}
	refused := t.applyCommand(e.Command)
	if refused != nil {
		return before.indexedLike(&st), Result{Index: e.Index, Refused: refused}
	}
	if t.Level >= levelDrift && t.Hosts != before.Hosts { // Propose does this for an edit of the spec.
		t.renewAwaitingTrash(before)
	}
	return t.indexedLike(&st), Result{Index: e.Index, First: t.original}
}

// transition is one command being carried out on a private copy of the State.
type transition struct {
	State
	entry    Entry
	batch    *indexBatch // set during Reindex
	original *Request    // set if the command repeats a request that already took effect

	previousSpec   *Desired                      // the previous spec, while a new revision replaces it
	networkRenames map[spec.Address]spec.Address // new network addresses, by their old ones
	imageRefs      *imageRefs
}

func (t *transition) applyCommand(c Command) *Refusal {
	if t.Level == 0 && c.Bootstrap == nil {
		return refuse(Invalid, "the record was not bootstrapped")
	}
	switch {
	case c.Bootstrap != nil:
		return t.bootstrap(c.Bootstrap)
	case c.PutChunk != nil:
		return t.putChunk(c.PutChunk)
	case c.Approve != nil:
		return t.approve(c.Approve)
	case c.SetInventory != nil:
		return t.setInventory(c.SetInventory)
	case c.Start != nil:
		return t.start(c.Start)
	case c.Step != nil:
		return t.step(c.Step)
	case c.Finish != nil:
		return t.finish(c.Finish)
	case c.Retarget != nil:
		return t.retarget(c.Retarget)
	case c.Cancel != nil:
		return t.cancel(c.Cancel)
	case c.Revoke != nil:
		return t.revoke(c.Revoke)
	case c.Freeze != nil:
		return t.freeze(c.Freeze)
	case c.Resolve != nil:
		return t.resolve(c.Resolve)
	case c.Purge != nil:
		return t.purge(c.Purge)
	case c.Restore != nil:
		return t.recordFound(c.Restore)
	case c.Survey != nil:
		return t.survey(c.Survey)
	case c.NoteImages != nil:
		return t.noteImages(c.NoteImages)
	case c.RaiseLevel != nil:
		return t.raiseLevel(c.RaiseLevel)
	case c.Want != nil:
		return t.putObjects(c.Want)
	case c.Settle != nil:
		return t.settle(c.Settle)
	case c.HandOver != nil:
		return t.handOver(c.HandOver)
	case c.Reseal != nil:
		return t.reseal(c.Reseal)
	case c.Refresh != nil:
		return t.refresh(c.Refresh)
	case c.NoteFirmware != nil:
		return t.noteFirmware(c.NoteFirmware)
	case c.NoteReplicas != nil:
		return t.noteReplicas(c.NoteReplicas)
	case c.NoteLayer != nil:
		return t.noteLayer(c.NoteLayer)
	case c.MergeBase != nil:
		return t.mergeBase(c.MergeBase)
	case c.NotePoolIdentity != nil:
		return t.notePoolIdentity(c.NotePoolIdentity)
	case c.NotePCI != nil:
		return t.notePCI(c.NotePCI)
	case c.RuleOutAutostart != nil:
		return t.ruleOutAutostart(c.RuleOutAutostart)
	case c.NoteCheckedBoot != nil:
		return t.noteCheckedBoot(c.NoteCheckedBoot)
	case c.NoteCommit != nil:
		return t.noteCommit(c.NoteCommit)
	case c.SubmitPlan != nil:
		return t.submitPlan(c.SubmitPlan)
	case c.DropPlan != nil:
		return t.dropPlan(c.DropPlan)
	case c.SetSettings != nil:
		return t.setSettings(c.SetSettings)
	case c.SetConfigBlock != nil:
		return t.setConfigBlock(c.SetConfigBlock)
	case c.Note != nil:
		return t.note(c.Note)
	case c.Outdate != nil:
		return t.outdate(c.Outdate)
	case c.ResumeStacks != nil:
		return t.resumeStacks(c.ResumeStacks)
	case c.TakeUp != nil:
		return t.beginEpoch(c.TakeUp)
	case c.EmptyTrash != nil:
		return t.emptyTrash(c.EmptyTrash)
	case c.TrashFile != nil:
		return t.trashFile(c.TrashFile)
	case c.IdentifyTrash != nil:
		return t.identifyTrash(c.IdentifyTrash)
	case c.Deletion != nil:
		return t.noteDeletion(c.Deletion)
	case c.SetRoll != nil:
		return t.setRoll(c.SetRoll)
	case c.SetSite != nil:
		return t.setSite(c.SetSite)
	case c.SetFencing != nil:
		return t.setFencing(c.SetFencing)
	case c.NoteFenceChecks != nil:
		return t.noteFenceChecks(c.NoteFenceChecks)
	case c.NoteCephClient != nil:
		return t.noteCephClient(c.NoteCephClient)
	case c.ChangePool != nil:
		return t.changePool(c.ChangePool)
	case c.NoteDelivery != nil:
		return t.noteDelivery(c.NoteDelivery)
	case c.CreateToken != nil:
		return t.createToken(c.CreateToken)
	case c.RevokeToken != nil:
		return t.revokeToken(c.RevokeToken)
	case c.PutAccessKey != nil:
		return t.putAccessKey(c.PutAccessKey)
	case c.RevokeAccessKey != nil:
		return t.revokeAccessKey(c.RevokeAccessKey)
	case c.UseTokens != nil:
		return t.useTokens(c.UseTokens)
	case c.CreateSession != nil:
		return t.createSession(c.CreateSession)
	case c.EndSession != nil:
		return t.endSession(c.EndSession)
	case c.RevokeCertificate != nil:
		return t.revokeCertificate(c.RevokeCertificate)
	case c.Enroll != nil:
		return t.enroll(c.Enroll)
	}
	return refuse(Invalid, "an empty command")
}

func (t *transition) bootstrap(c *Bootstrap) *Refusal {
	if t.Level != 0 {
		return refuse(WrongPhase, "the record was bootstrapped before")
	}
	if _, err := uuid.Parse(c.ClusterID); err != nil {
		return refuse(Invalid, "cluster id %q is not a UUID", c.ClusterID)
	}
	if c.Mode != Real && c.Mode != Sim || c.Level == 0 {
		return refuse(Invalid, "mode %q, level %d", c.Mode, c.Level)
	}
	t.Level, t.Mode, t.ClusterID, t.Fleet = c.Level, c.Mode, c.ClusterID, c.Fleet
	t.addEvent(Event{Kind: "record", Message: "the record begins"})
	return nil
}

// setInstance adds or replaces an instance. It keeps the recorded stop, because next may be a copy from before that.
func (t *transition) setInstance(next *Instance) {
	if old, ok := t.Instances.Get(string(next.Address)); ok && old.UUID == next.UUID &&
		old.RecordedStop != next.RecordedStop {
		next = new(*next)
		next.RecordedStop = old.RecordedStop
	}
	t.replaceInstance(next)
}

// replaceInstance stores an instance and updates the lookup tables.
func (t *transition) replaceInstance(next *Instance) {
	old, known := t.Instances.Get(string(next.Address))
	t.Instances = t.Instances.With(string(next.Address), next)
	if known {
		if indexedAlike(old, next) && t.ReplicaOf(old) == nil {
			return
		}
		t.indexInstance(old, -1)
	}
	t.indexInstance(next, 1)
}

func (t *transition) dropInstance(address spec.Address) {
	old, ok := t.Instances.Get(string(address))
	if !ok {
		return
	}
	if t.ReplicaOf(old) != nil {
		t.giveUpReplica(old, t.replicaRetention(old))
	}
	t.Instances, t.Placements = t.Instances.Without(string(address)), t.Placements.Without(old.UUID)
	t.indexInstance(old, -1)
}

// setOperation adds or replaces an operation and updates the lookup tables.
func (t *transition) setOperation(next *Operation) {
	if old, ok := t.Operations.Get(next.ID); ok {
		t.indexOperation(old, -1)
	}
	t.Operations = t.Operations.With(next.ID, next)
	t.indexOperation(next, 1)
}

// endOperation moves an operation to a final phase. Unless it succeeded, its dependents are withdrawn.
func (t *transition) endOperation(op Operation, phase Phase, reason string) {
	if phase != Done {
		t.renewTrash(&op)
	}
	t.discardTemporary(&op)
	op = op.asEnded()
	op.Phase, op.Error, op.Ended, op.Build, op.Decision = phase, reason, t.Time, nil, nil
	t.setOperation(&op)
	if phase != Done {
		t.cancelDependents(op.ID, phase)
	} else if t.Objects.Len() > 0 {
		t.clearAsk(&op)
		t.clearRescue(&op)
	}
}

func refuse(code RefusalCode, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}
