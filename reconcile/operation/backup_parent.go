package operation

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// findParent returns the backup that an incremental one may add to, or nil. That is the instance's newest, if its whole
// chain is in this store, undamaged and not at its end. Otherwise next gets the reason.
func (r *Runner) findParent(ctx context.Context, next *state.Backup) (*state.Backup, error) {
	st := r.env.Record.State()
	all, want := st.BackupsOf(r.journal().Subject().UUID), r.desired.Index.BackupSubject(next.Instance)
	if len(all) == 0 || all[0].Instance.Tenant() != r.inst.Address.Tenant() {
		return r.noParent(next, state.FullFirst)
	}
	chain, flaw := st.Chain(all[0])
	if flaw != "" {
		return r.noParent(next, state.FullBroken)
	}
	if want == nil || want.Backup == nil {
		return r.noParent(next, state.FullChain)
	}
	if why := st.ChainEnd(chain, want.Backup, time.Now()); why != "" {
		return r.noParent(next, why)
	}
	if r.op.Backup.Full {
		return r.noParent(next, state.FullScheduled)
	}
	inspector := r.tender().NewInspector()
	for _, b := range chain {
		if !b.Store.Same(r.backupStore()) {
			return r.noParent(next, state.FullPlace)
		}
		if b.Store.Key != r.backupStore().Key {
			return r.noParent(next, state.FullFormat)
		}
		if flaw, err := inspector.FindFlaw(ctx, b); err != nil {
			return nil, err
		} else if flaw != "" {
			return r.noParent(next, state.FullBroken)
		}
	}
	return all[0], nil
}

// noParent returns the result of findParent for a backup that begins a chain, and notes the reason in b.
func (r *Runner) noParent(b *state.Backup, why state.FullReason) (*state.Backup, error) {
	for n := range b.Disks {
		b.Disks[n].WhyFull = why
	}
	return nil, nil
}
