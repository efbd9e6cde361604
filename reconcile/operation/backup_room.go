package operation

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	// A streamed backup leaves half of a pool's free bytes alone, but no fewer and no more than these.
	leastReserve = 4 * mib
	mostReserve  = 16 << 30
	// mostForZeros is the most room that a backup uses to find zeros.
	mostForZeros = 2 << 30
	// fastestFill is the bytes a second at which a pool is assumed to fill between two looks at it.
	fastestFill = 1 << 30
)

// scratchRoom is the room in a pool for the temporary files of a streamed backup. They grow as the guest writes, and
// its writes fail once they can't. So the backup must fail first.
type scratchRoom struct {
	pool          hypervisor.Pool
	host          string
	free, reserve int64
}

func measureScratchRoom(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, host string,
) (scratchRoom, error) {
	info, err := h.EnsurePool(ctx, pool)
	if err != nil {
		return scratchRoom{}, err
	}
	room := scratchRoom{pool: pool, host: host, free: info.Available}
	// libvirt counts the twentieth as free that a file system may keep for root.
	room.reserve = max(leastReserve, min(room.free/2, mostReserve))
	if forRoot := info.Capacity / 20; room.free > forRoot {
		room.reserve = max(leastReserve, forRoot+min((room.free-forRoot)/2, mostReserve))
	}
	return room, room.check()
}

// share returns that part of the room for finding zeros.
func (s scratchRoom) share(part float64) int64 {
	return int64(part * float64(min((s.free-s.reserve)/2, mostForZeros)))
}

func (s scratchRoom) check() error {
	if s.free >= s.reserve {
		return nil
	}
	return fmt.Errorf("%w: %w: pool %s on %s has only %d MiB left, and must keep the blocks that the guest overwrites "+
		"during the backup: make room there, or back up while the guest writes less",
		ErrInvalid, hypervisor.ErrNoSpace, s.pool.Path, s.host, s.free/mib)
}

// watch returns when the pool is down to its reserve or ctx ends. It looks more often the less is left.
func (s scratchRoom) watch(ctx context.Context, h hypervisor.Host) error {
	for s.check() == nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second/2 + time.Duration(min((s.free-s.reserve)/fastestFill, 60))*time.Second):
		}
		if info, err := h.EnsurePool(ctx, s.pool); err == nil { // The stream itself notices a host that is gone.
			s.free = info.Available
		}
	}
	return s.check()
}
