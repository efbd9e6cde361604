package state

import "fmt"

// Prefixes of Cancel.Reason that show whether a person withdrew an operation or a controller could not start it. They
// are stored in the record, and the next leader uses them to decide which operations to retry.
const (
	CancelledByHand = "cancelled"
	Unstartable     = "it can't be started"
)

// cancel withdraws pending operations and ignores finished ones. It is refused if one is running, unless c allows it.
func (t *transition) cancel(c *Cancel) *Refusal {
	if c.Running {
		return t.cancelOpen(c)
	}
	ids := c.Operations
	if len(ids) == 0 {
		for id, op := range t.Operations.All() {
			if op.Phase == Pending {
				ids = append(ids, id)
			}
		}
	}
	for _, id := range ids {
		op, ok := t.Operations.Get(id)
		if !ok {
			return refuse(Unknown, "there is no operation %s", id)
		}
		if !op.IsWithdrawable() && !op.Phase.Final() {
			return refuse(WrongPhase, "%s is %s", id, op.Phase)
		}
	}
	n := 0
	for _, id := range ids {
		n += t.withdrawOperation(id, c.Reason)
	}
	if n > 0 {
		t.addEvent(Event{
			Kind: "cancel", By: c.By, Request: c.Request, From: c.From,
			Tenant:  commonOwner(ids, func(id string) string { op, _ := t.Operations.Get(id); return op.Owner() }),
			Message: fmt.Sprintf("%d pending operations withdrawn: %s", n, c.Reason),
		})
	}
	return nil
}

// IsWithdrawable reports whether an operation is open and has changed nothing on a host.
func (o *Operation) IsWithdrawable() bool {
	return o.Phase == Pending || o.Action == CheckReady && !o.Phase.Final()
}

// withdrawOperation cancels an operation if it is withdrawable. It returns the number cancelled, 0 or 1.
func (t *transition) withdrawOperation(id, reason string) int {
	op, ok := t.Operations.Get(id)
	if !ok || !op.IsWithdrawable() {
		return 0
	}
	t.recordUnchecked(op)
	t.endOperation(*op, Cancelled, reason)
	if op.WasOn {
		t.withdrawShutdown(op, reason)
	}
	t.withdrawIdleBarriers(op, reason)
	return 1
}

// cancelDependents withdraws all pending operations that depend, directly or indirectly, on the operation id.
func (t *transition) cancelDependents(id string, phase Phase) {
	prefix := id + keySep
	var dependents []string
	for key := range t.index.dependents.Prefix(prefix) {
		dependents = append(dependents, key[len(prefix):])
	}
	reason := fmt.Sprintf("%s, which it comes after, %s", id, describeEnd(phase))
	if op, _ := t.Operations.Get(id); op.Action == Barrier { // Its own reason names the cause.
		reason = op.Error
	}
	for _, other := range dependents {
		t.withdrawOperation(other, reason)
	}
}

func describeEnd(phase Phase) string {
	if phase == Failed {
		return "failed"
	}
	return "was " + string(phase)
}

func (t *transition) revoke(c *Revoke) *Refusal {
	if refused := t.requireLevel(levelIdentity); c.Resume && refused != nil {
		return refused
	}
	phase := Running
	if c.Done || c.Resume {
		phase = Revoking
	}
	op, refused := t.claimedOperation(c.Operation, c.Epoch, phase)
	if refused != nil {
		return refused
	}
	if !c.Done {
		next := *op
		next.Phase, next.Error = Revoking, c.Reason
		if c.Resume {
			next.Phase, next.Error = Running, ""
		}
		t.setOperation(&next)
		return nil
	}
	reason := c.Reason
	if reason == "" {
		reason = op.Error
	}
	t.trashStrandedDisks(op, c.Left)
	if in, ok := t.Instances.Get(string(op.Instance)); ok && c.Moved {
		t.trashMigrationSource(op, in)
	}
	t.undoOperation(op, Revoked, reason)
	return nil
}

func (t *transition) freeze(c *Freeze) *Refusal {
	old, ok := t.Instances.Get(string(c.Instance))
	if !ok {
		return refuse(Unknown, "%s is not in the record", c.Instance)
	}
	in := *old
	if c.Thaw {
		if old.Phase != Frozen {
			return refuse(WrongPhase, "%s is not frozen", c.Instance)
		}
		if old.Abandoned && t.Busy(c.Instance) == nil {
			t.releaseVolumes(c.Instance)
			t.dropInstance(c.Instance) // any files stay, because their deletion was not approved
			t.addEvent(Event{Kind: "instance", Address: c.Instance, Message: "no longer frozen: it was never made"})
			return nil
		}
		in.Phase, in.Why, in.Stray = t.phaseAfterThaw(old), "", false
		t.addEvent(Event{Kind: "instance", Address: c.Instance, Message: "no longer frozen"})
	} else {
		in.Phase, in.Why, in.Stray = Frozen, c.Why, in.Stray || c.Stray
		if old.Phase != Frozen || old.Why != c.Why {
			t.addEvent(Event{Kind: "instance", Address: c.Instance, Message: "frozen: " + c.Why})
		}
	}
	t.setInstance(&in)
	return nil
}

// phaseAfterThaw returns the phase that an instance's running operation implies, or else Active.
func (t *transition) phaseAfterThaw(in *Instance) InstancePhase {
	if op := t.Busy(in.Address); op != nil {
		switch {
		case op.Brings():
			return Building
		case op.Action == Terminate:
			return Terminating
		}
	}
	return Active
}
