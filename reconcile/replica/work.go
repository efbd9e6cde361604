package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Use is what a round has to know of the operation that runs it. It is zero in the background.
type Use struct {
	Operation    string // its ID, without which the record takes no note while the guest is busy
	IsFailover   bool   // the replica may be the only copy of the disks
	AcceptsDoubt bool   // a person wants the guest on the replica, although its files are in doubt
}

// Work is an operation's use of the replica of its guest.
type Work struct {
	rounds *Rounds
	guest  hostwork.Guest
	use    Use
}

// For returns the work of an operation that has called TakeGuest.
func (t *Rounds) For(g hostwork.Guest, use Use) Work { return Work{t, g, use} }

func (w Work) newRound() *round { return w.rounds.newRound(w.guest, w.use) }

// Change notes a change of the replica, and fails unless that has taken effect. change gets a note that repeats the
// record, and may edit all of it.
func (w Work) Change(ctx context.Context, change func(*state.ReplicaNote)) error {
	return w.newRound().note(ctx, change)
}

// CatchUp runs a whole round, for a running or stopped guest. tops gives, by the recorded path of a disk, the layer that
// the guest writes to now. It may be nil.
func (w Work) CatchUp(ctx context.Context, tops map[string]string) error {
	rd := w.newRound()
	rd.tops = tops
	return rd.runInOperation(ctx)
}

// CatchUpAndCompare runs rounds until all disks were compared or copied whole since a time. copyAtDest returns the copy
// on which the guest is to run, or nil. A host that can't compare, or lacks the room, holds up no move.
func (w Work) CatchUpAndCompare(ctx context.Context, since time.Time, copyAtDest func() *state.ReplicaCopy) error {
	for {
		rd := w.newRound()
		rd.comparesSince = since
		switch err := rd.runInOperation(ctx); {
		case err != nil:
			return err
		case errors.Is(rd.compareErr, hypervisor.ErrUnsupported), errors.Is(rd.compareErr, hypervisor.ErrNoSpace):
			rd.Warn(fmt.Sprintf("%s moves onto its replica uncompared: %v", rd.Instance.Address, rd.compareErr))
			return nil
		case rd.compareErr != nil:
			return fmt.Errorf("its replica can't be compared with its disks: %w; mend that, or trust the replica with "+
				"-no-compare", rd.compareErr)
		}
		isOpen := func(d state.ReplicaDisk) bool { return d.Doubt != "" || d.Compared.Before(since) }
		if c := copyAtDest(); c == nil || !slices.ContainsFunc(c.Disks, isOpen) {
			return nil
		}
	}
}
