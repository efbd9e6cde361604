package hostwork

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

const (
	// A backup leaves half of a pool's free bytes alone, but no fewer and no more than these.
	leastReserve = 4 << 20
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

// ForBackup is the Purpose of the room in a pool that keeps backups. No guest's writes depend on that.
const ForBackup = "the files of the backup: make room there, or give the backup block another pool"

// NoRoomBeside is why disks are streamed through the controller.
const NoRoomBeside transfer.Detour = "there may be no room for a temporary copy beside its disks"

// Room is the room in a pool for the growing files of a copy. A guest's writes fail once those can't grow. So the copy
// must fail first.
type Room struct {
	Pool          hypervisor.Pool
	Host          string // its name
	Purpose       string // what the room is for, and what to do without it
	Free, Reserve int64
	ForRoot       int64 // libvirt counts the twentieth as free that a file system may keep for root.
}

// MeasureRoom returns the room in a pool of h, which is the host with that address.
func (a *Access) MeasureRoom(
	ctx context.Context, h hypervisor.Host, host spec.Address, pool hypervisor.Pool, purpose string,
) (Room, error) {
	info, err := h.EnsurePool(ctx, pool)
	room := Room{
		Pool: pool, Host: a.HostName(host), Purpose: purpose, Free: info.Available, ForRoot: info.Capacity / 20,
	}
	room.Reserve = max(leastReserve, min(room.Free/2, mostReserve))
	if room.Free > room.ForRoot {
		room.Reserve = max(leastReserve, room.ForRoot+min((room.Free-room.ForRoot)/2, mostReserve))
	}
	return room, err
}

// Share returns that part of the room for finding zeros.
func (s Room) Share(part float64) int64 {
	return int64(part * float64(min((s.Free-s.Reserve)/2, mostForZeros)))
}

// RoomError is a lack of room that was found before anything was written.
type RoomError struct{ error }

func (e RoomError) Unwrap() error { return e.error }

// Spare returns the bytes that can be used without endangering the pool's guests.
func (s Room) Spare() int64 { return max(0, s.Free-max(s.Reserve, s.ForRoot)) }

// CheckSpare returns a RoomError unless that many bytes can be spared.
func (s Room) CheckSpare(needed int64) error {
	if needed <= s.Spare() {
		return nil
	}
	return RoomError{fmt.Errorf("%w: pool %s on %s can spare %s, and needs %s for %s", hypervisor.ErrNoSpace,
		s.Pool.Path, s.Host, phrase.RoughBytes(s.Spare()), phrase.RoughBytes(needed), s.Purpose)}
}

func (s Room) check() error {
	if s.Free >= s.Reserve {
		return nil
	}
	return fmt.Errorf("%w: %w: pool %s on %s has only %d MiB left, and must keep %s",
		ErrInvalid, hypervisor.ErrNoSpace, s.Pool.Path, s.Host, s.Free>>20, s.Purpose)
}

// lasts returns the least time until the pool is down to its reserve.
func (s Room) lasts() time.Duration {
	return time.Second/2 + time.Duration((s.Free-s.Reserve)/fastestFill)*time.Second
}

// watch fails when the pool is down to its reserve, unless done is closed before. It looks more often the less is left.
//
// If a guest's writes need the room, it also fails once nobody can tell that there is any. Another pool that hangs is
// enough for that, because libvirt then measures none.
func (s Room) watch(ctx context.Context, h hypervisor.Host, holdsGuest bool, done <-chan struct{}) error {
	longest := lookInterval
	if s.Purpose == ForBackup {
		holdsGuest = false
		if _, isSubfolder := s.Pool.Parent(); !isSubfolder {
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
		info, err := h.EnsurePool(looking, s.Pool)
		cancel()
		if err == nil { // The copy itself notices a host that is gone.
			s.Free, seen = info.Available, time.Now()
		} else if s.Purpose == ForBackup && hypervisor.IsPoolSilent(err) { // The copy would hang with its pool.
			return fmt.Errorf("%w: on %s: %v", ErrInvalid, s.Host, err)
		} else if holdsGuest && !time.Now().Before(doubt) {
			return fmt.Errorf("%w: %s doesn't tell how much room pool %s has left, and the guest would pause without "+
				"any: %s shows whether a pool hangs (%v)", ErrInvalid, s.Host, s.Pool.Path, advise.Command("doctor"), err)
		}
	}
	return s.check()
}

// WhilePoolsLast runs work, and ends it before one of the pools of h is full. Unlike WhileRoomLasts, it ends no job of
// the guest, which may be an operation's by then.
func WhilePoolsLast(
	ctx context.Context, h hypervisor.Host, rooms []Room, work func(context.Context) error,
) error {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, room := range rooms {
		watchers.Go(func() { stop(room.watch(ctx, h, false, ctx.Done())) })
	}
	return CauseOf(ctx, work(ctx))
}
