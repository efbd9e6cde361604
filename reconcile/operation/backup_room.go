package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

const (
	// A backup leaves half of a pool's free bytes alone, but no fewer and no more than these.
	leastReserve = 4 * mib
	mostReserve  = 16 << 30
	// mostForZeros is the most room that a backup uses to find zeros.
	mostForZeros = 2 << 30
	// fastestFill is the bytes a second at which a pool is assumed to fill between two looks at it.
	fastestFill = 1 << 30
	// These are the longest times between two looks at a pool. A look opens every file, and the top of a pool of
	// backups may have many.
	lookInterval       = time.Minute
	backupLookInterval = 10 * time.Minute
	// lookPatience is how much longer than it takes to fill a pool a guest's backup goes on without a look at it.
	lookPatience = time.Minute
	// stallInterval is the time between two looks at a guest whose writes depend on a backup.
	stallInterval = 5 * time.Second
)

// These say what a pool's room is for, and what to do without it.
const (
	forOverwritten = "the blocks that the guest overwrites during the backup: make room there, or back up while the " +
		"guest writes less"
	forCopies = "the temporary copies of the disks: make room there, or back up again, which then needs less"
	forBackup = "the files of the backup: make room there, or give the backup block another pool"
)

// scratchRoom is the room in a pool for the growing files of a backup. A guest's writes fail once those can't grow. So
// the backup must fail first.
type scratchRoom struct {
	pool          hypervisor.Pool
	host, purpose string
	free, reserve int64
	forRoot       int64 // libvirt counts the twentieth as free that a file system may keep for root.
}

func (r *Runner) measureScratchRoom(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, purpose string,
) (scratchRoom, error) {
	info, err := h.EnsurePool(ctx, pool)
	room := scratchRoom{
		pool: pool, host: r.hostName(r.inst.Host), purpose: purpose, free: info.Available, forRoot: info.Capacity / 20,
	}
	room.reserve = max(leastReserve, min(room.free/2, mostReserve))
	if room.free > room.forRoot {
		room.reserve = max(leastReserve, room.forRoot+min((room.free-room.forRoot)/2, mostReserve))
	}
	return room, err
}

// share returns that part of the room for finding zeros.
func (s scratchRoom) share(part float64) int64 {
	return int64(part * float64(min((s.free-s.reserve)/2, mostForZeros)))
}

func (s scratchRoom) check() error {
	if s.free >= s.reserve {
		return nil
	}
	return fmt.Errorf("%w: %w: pool %s on %s has only %d MiB left, and must keep %s",
		ErrInvalid, hypervisor.ErrNoSpace, s.pool.Path, s.host, s.free/mib, s.purpose)
}

// lasts returns the least time until the pool is down to its reserve.
func (s scratchRoom) lasts() time.Duration {
	return time.Second/2 + time.Duration((s.free-s.reserve)/fastestFill)*time.Second
}

// watch fails when the pool is down to its reserve, unless done is closed before. It looks more often the less is left.
//
// If a guest's writes need the room, it also fails once nobody can tell that there is any. Another pool that hangs is
// enough for that, because libvirt then measures none.
func (s scratchRoom) watch(ctx context.Context, h hypervisor.Host, holdsGuest bool, done <-chan struct{}) error {
	longest := lookInterval
	if s.purpose == forBackup {
		holdsGuest = false
		if _, isSubfolder := s.pool.Parent(); !isSubfolder {
			longest = backupLookInterval
		}
	}
	for seen := time.Now(); s.check() == nil; {
		select {
		case <-done:
			return nil
		case <-time.After(min(s.lasts(), longest)):
		}
		doubt, looking, cancel := seen.Add(s.lasts()+lookPatience), ctx, func() {}
		if holdsGuest {
			looking, cancel = context.WithDeadline(ctx, doubt)
		}
		info, err := h.EnsurePool(looking, s.pool)
		cancel()
		if err == nil { // The copy itself notices a host that is gone.
			s.free, seen = info.Available, time.Now()
		} else if s.purpose == forBackup && hypervisor.IsPoolSilent(err) { // The copy would hang with its pool.
			return fmt.Errorf("%w: on %s: %v", ErrInvalid, s.host, err)
		} else if holdsGuest && !time.Now().Before(doubt) {
			return fmt.Errorf("%w: %s doesn't tell how much room pool %s has left, and the guest would pause without "+
				"any: %s shows whether a pool hangs (%v)", ErrInvalid, s.host, s.pool.Path, advise.Command("doctor"), err)
		}
	}
	return s.check()
}

// warnIfCramped warns before a stream of a running guest's disks if the death of this process could pause the guest.
// The host's job would go on saving old blocks, and nobody would end it before the pool is full.
func (r *Runner) warnIfCramped(ctx context.Context, rooms []scratchRoom, disks []state.Disk) {
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, r.inst.Host, p) }
	for _, room := range rooms {
		saved := slices.DeleteFunc(slices.Clone(disks), func(d state.Disk) bool {
			return r.inst.PoolOf(d).FilePool().Dir() != room.pool.Path
		})
		data, err := transfer.CopyBytes(ctx, open, r.inst, saved, room.free)
		if err != nil || data <= room.free || room.check() != nil { // The copy itself reports these.
			continue
		}
		if r.env.HasSuccessor != nil && r.env.HasSuccessor(ctx) {
			return
		}
		r.warn(fmt.Sprintf("if novaplan dies during this copy, %s pauses once it has overwritten the %s that pool %s "+
			"on %s has free, of its %s: make room there, or run three servers. After such a death, %s ends the copy",
			r.inst.Address, phrase.RoughBytes(room.free), room.pool.Path, room.host, phrase.RoughBytes(data),
			advise.Command("apply")))
	}
}

// checkNotStalled fails if a failed write has paused a guest. A pool's figures don't show every lack of room, and the
// guest would otherwise stand still for the rest of its backup.
func checkNotStalled(d hypervisor.Domain) error {
	if d.PauseReason != planner.PausedByIOError {
		return nil
	}
	return fmt.Errorf("%w: a failed write has paused the guest, perhaps for lack of room for the backup's "+
		"temporary files: %s shows how it goes on", ErrInvalid, advise.Command("plan"))
}

// watchGuest fails when check does, unless done is closed before.
func watchGuest(
	ctx context.Context, h hypervisor.Host, uuid string, check func(hypervisor.Domain) error, done <-chan struct{},
) error {
	for {
		select {
		case <-done:
			return nil
		case <-time.After(stallInterval):
		}
		if d, err := h.GetDomain(ctx, uuid); err == nil && check(d) != nil {
			return check(d)
		}
	}
}

// keepsCrashedGuestOff reports whether the operation is a stream that doesn't give way to its guest's restart. It may
// not notice the crash by itself for hours, because it reads snapshots, or waits for its store.
func (r *Runner) keepsCrashedGuestOff() bool {
	j := r.journal()
	return r.releasesGuest() && r.op.Backup.Asked && !r.op.IsReleased() && j.IsStreamed(j.LastAttempt())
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
	ctx context.Context, h hypervisor.Host, rooms []scratchRoom, holdsGuest bool, work func(context.Context) error,
) error {
	for _, room := range rooms {
		if err := room.check(); err != nil {
			return err
		}
	}
	uuid := r.jobOwner()
	if holdsGuest {
		d, err := h.GetDomain(ctx, uuid)
		if err != nil {
			return err
		}
		holdsGuest = d.PauseReason != planner.PausedByIOError
	}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	working, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	end := func(cause error) {
		if stop(cause); errors.Is(context.Cause(working), cause) {
			_ = h.EndCopy(ctx, uuid) // work may be stuck in a store that hangs. The undo tries again.
		}
	}
	for _, room := range rooms {
		watchers.Go(func() { end(room.watch(ctx, h, holdsGuest, working.Done())) })
	}
	if holdsGuest {
		watchers.Go(func() { end(watchGuest(ctx, h, uuid, checkNotStalled, working.Done())) })
	}
	if r.keepsCrashedGuestOff() {
		if d, err := h.GetDomain(ctx, uuid); err == nil && d.Power.Active() {
			watchers.Go(func() { end(watchGuest(ctx, h, uuid, r.checkStillOn, working.Done())) })
		}
	}
	err := work(working)
	if stop(nil); errors.Is(context.Cause(working), ErrInvalid) {
		return context.Cause(working)
	}
	return err
}

// DisksThatMustFit returns those of the disks for whose full copies a pool needs room before a backup into it begins.
// Nobody knows how much data Ceph and logical volumes hold, or how much has changed. So those copies are tried, unless
// guests live in the pool: it isn't watched while the controller is down.
func DisksThatMustFit(
	st state.State, in *state.Instance, disks []state.Disk, into state.Pool, incremental bool,
) []state.Disk {
	if st.Level < state.LevelRealSize {
		return disks
	}
	for _, other := range st.Instances.All() {
		for _, d := range other.BackedUpDisks() {
			if (into.Shared || other.Host == in.Host) && other.PoolOf(d.Disk).Dir() == into.Dir() {
				return disks
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(disks), func(d state.Disk) bool {
		return incremental || !in.PoolOf(d).Traits().Files
	})
}

// checkRoomInPool fails if the store's pool lacks room for the DisksThatMustFit.
func (r *Runner) checkRoomInPool(ctx context.Context, incremental bool) error {
	disks := DisksThatMustFit(r.env.Record.State(), r.inst, r.backedUpDisks(), r.op.Backup.Store.Pool, incremental)
	if len(disks) == 0 {
		return nil
	}
	return r.checkRoomForCopies(ctx, r.journal().ScratchPool(), disks)
}

// roomInPool checks the room for temporary copies in the store's pool, and returns it.
func (r *Runner) roomInPool(ctx context.Context, incremental bool) ([]scratchRoom, error) {
	h, err := r.storageHostFor(ctx, r.inst.Host, r.journal().ScratchPool())
	if err != nil {
		return nil, err
	}
	needed, free, err := r.measureRoomBeside(ctx, r.journal().ScratchRef("", 0), r.backedUpDisks(), 0)
	if err == nil && needed > free {
		err = r.checkRoomInPool(ctx, incremental)
	}
	if err != nil {
		return nil, err
	}
	room, err := r.measureScratchRoom(ctx, h, r.journal().ScratchPool(), forBackup)
	if needed <= free { // Other backups may have counted on the same room.
		room.reserve = min(room.reserve, (free-needed)/2)
	}
	return []scratchRoom{room}, err
}
