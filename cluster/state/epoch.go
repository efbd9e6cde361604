package state

// TakeUp says that an epoch takes up work. It is committed before the first claim of a host carries that epoch, so a
// record that is whole knows of every epoch that its hosts have seen. Nothing else moves State.Epoch: whatever is
// written into an old copy of a record (a token, a note, a setting, an approval), it can still be told by its hosts.
//
// An epoch is the raft term of a leader. One that has not begun is refused as WrongEpoch.
type TakeUp struct {
	Epoch uint64 `json:"epoch"`
}

func (t *transition) takeUp(c *TakeUp) *Refusal {
	if refused := t.needs(LevelEpochs); refused != nil {
		return refused
	}
	if c.Epoch > t.entry.Term {
		return refuse(WrongEpoch, "epoch %d takes up work in term %d", c.Epoch, t.entry.Term)
	}
	t.Epoch = max(t.Epoch, c.Epoch)
	return nil
}

// beginEpochs assumes that every leader so far took up work, for nobody recorded it. The term of this very entry
// doesn't count: an old copy of the record may have just been opened by a newer version.
func (t *transition) beginEpochs(level uint32) {
	if t.Level < LevelEpochs && level >= LevelEpochs {
		t.Epoch = t.last
	}
}

// WorkedIn returns the last epoch that is known to have taken up work. A host on which a later one has worked is ahead
// of this record. Below LevelEpochs that isn't recorded, and the term of the last entry is taken.
func (st State) WorkedIn() uint64 {
	if st.Level < LevelEpochs {
		return st.Term
	}
	return st.Epoch
}
