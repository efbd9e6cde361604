package operation

import (
	"cmp"
	"context"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

// diskCopy asks for the n-th disk of a backup, or for its changes since parent. The caller sets To.
func (r *Runner) diskCopy(b, parent *state.Backup, n int) hypervisor.DiskCopy {
	c := hypervisor.DiskCopy{Path: b.Disks[n].Path, MarkInMemory: b.Running}
	c.BytesPerSecond = r.backupBandwidth() / int64(len(b.Disks))
	if base, ok := b.BaseOf(n, parent); ok && b.SharesMarksWith(n, base) {
		c.Since = hypervisor.MarkPrefix + parent.ID
	}
	c.Since = cmp.Or(r.walked[c.Path], c.Since)
	return c
}

// noteCopied notes in b how its disks were copied, and tells the user the reasons for full copies.
func (r *Runner) noteCopied(b, parent *state.Backup, done hypervisor.Copied) {
	b.Still, b.MadeOn = done.Quiesced, r.inst.Host
	for n, incremental := range done.Incremental {
		d := &b.Disks[n]
		d.Compared = d.Compared && incremental
		if incremental && !mutant.DropBackupParent {
			b.AddTo(n, parent)
		} else if parent != nil && d.WhyFull == "" {
			d.WhyFull = backup.ExplainFull(r.desired.Index, r.inst, b, parent, *d)
		}
		if d.Compared {
			why := backup.ExplainFull(r.desired.Index, r.inst, b, parent, *d)
			r.report(planner.Progress{Step: state.StepNote, Message: "read all of " + d.Name +
				" again, and stored only its changes: " + why.Describe()})
		}
	}
	if why := b.WhyFull(); why != "" {
		r.report(planner.Progress{Step: state.StepNote, Message: "full copy: " + why})
	}
}

// dropMarks removes the bitmaps that began with these backups. One that stays costs a little memory and nothing else.
// A released operation leaves them to the next backup.
func (r *Runner) dropMarks(ctx context.Context, ids []string) {
	if len(ids) == 0 || r.op.IsReleased() {
		return
	}
	var marks []string
	for _, id := range ids {
		marks = append(marks, hypervisor.MarkPrefix+id)
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err == nil {
		err = h.DropMarks(ctx, r.diskOwner(), marks)
	}
	if err != nil {
		r.log.Warn("a bitmap that is no longer needed may be left", "error", err)
	}
}
