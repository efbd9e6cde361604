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
	if c.Epoch > t.entry.Term {
		return refuse(WrongEpoch, "epoch %d takes up work in term %d", c.Epoch, t.entry.Term)
	}
	t.Epoch = max(t.Epoch, c.Epoch)
	return nil
}
