package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
)

// A failover is a restore on another host whose disks are the bases of the guest's replica. They stay the replica's
// until the move is committed, so the journal has no entries for them, and no undo deletes them.

// takeBases makes the bases of the replica fit to be the guest's disks, and commits which disk becomes which.
func (r *Runner) takeBases(ctx context.Context) error {
	if c, why := r.env.Record.State().ReplicaFor(&r.op, r.inst); c == nil || c.Host != r.op.To {
		return fmt.Errorf("%w: %s has no usable replica on %s: %s", ErrInvalid, r.inst.Address, r.hostName(r.op.To),
			cmp.Or(why, "it has moved"))
	}
	settled, err := r.replica().Settle(ctx)
	if err != nil {
		return err
	}
	// If the failover is undone, the bases may differ from what the mark is about. The next round then copies all.
	if settled.Mark != "" {
		if err := r.replica().Change(ctx, func(n *state.ReplicaNote) { n.Copy.Mark = "" }); err != nil {
			return err
		}
	}
	for _, d := range r.inst.ReplicatedDisks() {
		base := settled.CopyOf(r.inst, d)
		if base == nil { // The plan says so, and the disk is made empty.
			continue
		}
		if err := r.growTo(ctx, disk.At(r.op.To, base.Pool, base.Base), d.Disk); err != nil {
			return err
		}
		if err := r.commitOnce(ctx, journal.BaseStep(d.Index, base.Base)); err != nil {
			return err
		}
	}
	return nil
}

// errBasesUnread means that the last try of an undo can't tell whether the bases were written to.
var errBasesUnread = errors.New("the replica's files can't be read")

// areBasesWritten reports whether somebody has run the guest on the bases before the operation has moved it. Like
// retire, it gives a faulty pool two tries, so that the undo can end.
func (r *Runner) areBasesWritten(ctx context.Context) (bool, error) {
	if !r.op.OntoReplica || !r.hasCompleteCopy() {
		return false, nil
	}
	var bases []disk.Ref
	for i, d := range r.journal().DestDisks() {
		if r.journal().IsOnBase(i) {
			bases = append(bases, r.refOf(r.op.To, d))
		}
	}
	unwritten, err := r.areUnwritten(ctx, r.lastAttempt(), bases...)
	switch {
	case err == nil:
		return !unwritten, nil
	case r.undoing == nil, ctx.Err() != nil, isAnyOf(err, ErrFrozen, ErrLost, ErrAhead, ErrForeign):
		return false, err
	case r.undoErr == nil:
		return false, deletionError{error: err}
	}
	return false, fmt.Errorf("%w: %w", errBasesUnread, err)
}

// undefineRestored is removeEvacuated, except that a guest has also arrived if it has written to the bases and its old
// host is still fenced. There is then nothing better to go back to.
func undefineRestored(ctx context.Context, r *Runner) error {
	if r.op.OntoReplica { // A silent host is waited for, and not taken for a faulty pool.
		if _, err := r.findDomain(ctx, r.op.To, r.inst.Generation+1); err != nil {
			return err
		}
	}
	written, err := r.areBasesWritten(ctx)
	if err != nil && !errors.Is(err, errBasesUnread) {
		return err
	}
	if written && r.checkSourceFenced(ctx) == nil {
		if isDefined, err := isDefinedAtDest(ctx, r); err != nil {
			return err
		} else if isDefined {
			return errArrived
		}
	}
	return removeEvacuated(ctx, r)
}

// deleteRestoredFiles is deleteDestFiles, and moves bases to the trash that are no longer a copy of the guest's disks.
func deleteRestoredFiles(ctx context.Context, r *Runner) error {
	if err := deleteDestFiles(ctx, r); err != nil {
		return err
	}
	return r.dropWrittenBases(ctx)
}

// dropWrittenBases moves the replica's copy to the trash if somebody has run the guest on its bases.
func (r *Runner) dropWrittenBases(ctx context.Context) error {
	if written, err := r.areBasesWritten(ctx); errors.Is(err, errBasesUnread) {
		return r.checkBasesLater(ctx, err)
	} else if !written {
		return err
	}
	if err := r.commitUndoCause(ctx, r.undoing); err != nil {
		return err
	}
	return r.replica().Change(ctx, func(n *state.ReplicaNote) {
		if n.Copy != nil {
			n.Copy, n.Lost = nil, n.Copy.Files()
			n.Event = "its replica goes to the trash, because the guest has run on it before it had moved there"
		}
	})
}

// checkBasesLater gives the bases the fingerprints that the attempt has committed, so that whatever uses them next
// notices a write. They may be the only copy of the guest's data, which a faulty pool is no reason to give up.
func (r *Runner) checkBasesLater(ctx context.Context, cause error) error {
	committed := strings.Join(r.journal().CommittedFingerprints(r.lastAttempt()), " ")
	if committed == "" {
		return cause
	}
	if err := r.commitUndoCause(ctx, r.undoing); err != nil {
		return err
	}
	r.warn(fmt.Sprintf("%v; they are checked before their next use", cause))
	return r.replica().Change(ctx, func(n *state.ReplicaNote) {
		for i := 0; n.Copy != nil && i < len(n.Copy.Disks); i++ {
			n.Copy.Disks[i].Fingerprint = committed
		}
	})
}
