package state

// BeginEpoch records that an epoch starts working on hosts. It is committed before any host's claim carries that epoch,
// so an up-to-date record knows every epoch that its hosts have seen. Ordinary commands do not change State.Epoch, so
// the hosts expose an old copy of a record even after tokens, notes, settings or approvals were written to it.
//
// An epoch is the raft term of a leader. A future term is refused as WrongEpoch.
type BeginEpoch struct {
	Epoch uint64 `json:"epoch"`
}

func (t *transition) beginEpoch(c *BeginEpoch) *Refusal {
	if refused := t.requireLevel(LevelEpochs); refused != nil {
		return refused
	}
	if c.Epoch > t.entry.Term {
		return refuse(WrongEpoch, "epoch %d takes up work in term %d", c.Epoch, t.entry.Term)
	}
	t.Epoch = max(t.Epoch, c.Epoch)
	return nil
}

// initEpoch sets Epoch when the record is raised to LevelEpochs, assuming that every earlier leader worked on hosts.
// The term of the current entry does not count, because a newer version may have just opened an old copy of the record.
func (t *transition) initEpoch(level uint32) {
	if t.Level < LevelEpochs && level >= LevelEpochs {
		t.Epoch = t.previousTerm
	}
}

// WorkedIn returns the last epoch known to have worked on hosts. A host that has seen a later one is ahead of this
// record. Below LevelEpochs, the result is the term of the last entry.
func (st State) WorkedIn() uint64 {
	if st.Level < LevelEpochs {
		return st.Term
	}
	return st.Epoch
}
