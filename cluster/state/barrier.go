package state

// RecordsBarriers reports whether a plan can have a Barrier. Otherwise each operation lists all that it waits for.
func (st State) RecordsBarriers() bool { return !st.isBelow(levelDefaults) }

// passBarrier ends a pending barrier if all that it waits for is done. It leaves no event.
func (t *transition) passBarrier(op Operation) *Refusal {
	if refused := t.checkDependencies(&op); refused != nil {
		return refused
	}
	op.Epoch, op.Started = t.entry.Term, t.Time
	t.endOperation(op, Done, "")
	return nil
}

// withdrawIdleBarriers withdraws the barriers for which only a withdrawn operation was still waiting.
func (t *transition) withdrawIdleBarriers(withdrawn *Operation, reason string) {
	for _, id := range withdrawn.After {
		if op, ok := t.Operations.Get(id); ok && op.Action == Barrier && !t.hasDependents(id) {
			t.withdrawOperation(id, reason)
		}
	}
}
