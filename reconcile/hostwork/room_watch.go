package hostwork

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
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// Copy describes a block job or a copier that fills pools.
type Copy struct {
	Owner      string // the UUID for which EndCopy ends it
	Rooms      []Room
	HoldsGuest bool // the guest's writes depend on it
	// CheckRunning, unless it is nil, ends the copy of a guest that was running by returning an ErrInvalid.
	CheckRunning func(hypervisor.Domain) error
}

// WhileRoomLasts runs a copy of disks, and ends it before one of the pools is full.
func WhileRoomLasts(ctx context.Context, h hypervisor.Host, c Copy, work func(context.Context) error) error {
	uuid, rooms, holdsGuest := c.Owner, c.Rooms, c.HoldsGuest
	for _, room := range rooms {
		if err := room.check(); err != nil {
			return err
		}
	}
	if holdsGuest {
		d, err := h.GetDomain(ctx, uuid)
		if err != nil {
			return err
		}
		holdsGuest = d.PauseReason != observed.PausedByIOError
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
	if c.CheckRunning != nil {
		if d, err := h.GetDomain(ctx, uuid); err == nil && d.Power.Active() {
			watchers.Go(func() { end(watchGuest(ctx, h, uuid, c.CheckRunning, working.Done())) })
		}
	}
	err := work(working)
	if stop(nil); errors.Is(context.Cause(working), ErrInvalid) {
		return context.Cause(working)
	}
	return err
}

// WarnIfCramped warns before a stream of a running guest's disks if the death of this process could pause the guest.
// The host's job would go on saving old blocks, and nobody would end it before the pool is full.
func (g *Guest) WarnIfCramped(ctx context.Context, rooms []Room, disks []state.Disk) {
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return g.StorageHost(ctx, g.Instance.Host, p) }
	for _, room := range rooms {
		saved := slices.DeleteFunc(slices.Clone(disks), func(d state.Disk) bool {
			return g.Instance.PoolOf(d).FilePool().Dir() != room.Pool.Path
		})
		data, err := transfer.CopyBytes(ctx, open, g.Instance, saved, room.Free)
		if err != nil || data <= room.Free || room.check() != nil { // The copy itself reports these.
			continue
		}
		if g.HasSuccessor != nil && g.HasSuccessor(ctx) {
			return
		}
		g.Warn(fmt.Sprintf("if novaplan dies during this copy, %s pauses once it has overwritten the %s that pool %s "+
			"on %s has free, of its %s: make room there, or run three servers. After such a death, %s ends the copy",
			g.Instance.Address, phrase.RoughBytes(room.Free), room.Pool.Path, room.Host, phrase.RoughBytes(data),
			advise.Command("apply")))
	}
}

// checkNotStalled fails if a failed write has paused a guest. A pool's figures don't show every lack of room, and the
// guest would otherwise stand still for the rest of its backup.
func checkNotStalled(d hypervisor.Domain) error {
	if d.PauseReason != observed.PausedByIOError {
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
