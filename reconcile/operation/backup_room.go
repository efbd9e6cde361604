package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// These say what a pool's room is for, and what to do without it.
const (
	forOverwritten = "the blocks that the guest overwrites during the backup: make room there, or back up while the " +
		"guest writes less"
	forCopies = "the temporary copies of the disks: make room there, or back up again, which then needs less"
)

// keepsCrashedGuestOff reports whether the operation is a stream that doesn't give way to its guest's restart. It may
// not notice the crash by itself for hours, because it reads snapshots, or waits for its store.
func (r *Runner) keepsCrashedGuestOff() bool {
	j := r.journal()
	return r.op.IsBackup() && r.op.Backup.Asked && !r.op.IsReleased() && j.IsStreamed(j.LastAttempt())
}

func (r *Runner) checkStillOn(d hypervisor.Domain) error {
	if d.Power.Active() {
		return nil
	}
	return fmt.Errorf("%w: the guest has stopped during its backup: %s makes another",
		ErrInvalid, advise.Command("backup %s", r.op.BackedUp()))
}

// whileRoomLasts runs a copy of the disks, and ends it before one of the pools is full. holdsGuest says that a guest's
// writes depend on the copy.
func (r *Runner) whileRoomLasts(
	ctx context.Context, h hypervisor.Host, rooms []hostwork.Room, holdsGuest bool, work func(context.Context) error,
) error {
	c := hostwork.Copy{Owner: r.jobOwner(), Rooms: rooms, HoldsGuest: holdsGuest}
	if r.keepsCrashedGuestOff() {
		c.CheckRunning = r.checkStillOn
	}
	return hostwork.WhileRoomLasts(ctx, h, c, work)
}

// checkRoomInPool fails if the store's pool lacks room for the backup.DisksThatMustFit.
func (r *Runner) checkRoomInPool(ctx context.Context, incremental bool) error {
	st, into := r.env.Record.State(), r.op.Backup.Store.Pool
	disks := backup.DisksThatMustFit(st, r.inst, r.backedUpDisks(), into, incremental)
	if len(disks) == 0 {
		return nil
	}
	return r.checkRoomForCopies(ctx, r.journal().ScratchPool(), disks)
}
