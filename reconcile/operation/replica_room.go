package operation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A round relies on the room that a pool had up to roomMaxAge ago, if it needs less than one part in roomMargin of
// that. Measuring a pool opens all its files.
const (
	roomMaxAge = 15 * time.Minute
	roomMargin = 64
)

// These say what a pool's room is for, and what to do without it.
const (
	forReading   = "the temporary files from which a replica is sent: make room there"
	forComparing = "the temporary file with which a replica is compared: make room there"
	forReplica   = "a replica: make room there, or remove the guest's replica block, apply, and add it again"
)

type measuredRoom struct {
	scratchRoom
	at time.Time
}

// roomError is a lack of room that was found before anything was written.
type roomError struct{ error }

func (e roomError) Unwrap() error { return e.error }

// withTables returns the length of a qcow2 file with that much data.
func withTables(bytes int64) int64 { return bytes + bytes/4096 + mib }

// findRoom returns the room in a host's pools, with a roomError if the round's files don't fit. Layers are left to
// checkRoomForLayer, because changes that are discards take no room, and a bitmap doesn't tell them from writes.
func (rd *round) findRoom(ctx context.Context, host spec.Address, purpose string) (rooms []scratchRoom, lack error) {
	h, err := rd.claimedHost(ctx, host)
	if err != nil {
		return nil, err
	}
	needs := map[hypervisor.Pool]int64{}
	for _, d := range rd.disks {
		if purpose == forReplica && !d.isFull {
			d.toCopy = 0
		}
		needs[d.from.Pool] += withTables(d.toCopy)
	}
	for _, d := range rd.disks {
		pool := d.from.Pool
		if slices.ContainsFunc(rooms, func(known scratchRoom) bool { return known.pool == pool }) {
			continue
		}
		room, err := rd.measureRoom(ctx, h, poolOnHost{host, pool}, needs[pool])
		if err != nil {
			return nil, err
		}
		room.purpose = purpose
		rooms = append(rooms, room)
		if err := room.checkSpare(needs[pool]); err != nil {
			lack = err
		}
	}
	return rooms, lack
}

// checkRoomForLayer fails unless the replica's host has room for a layer of the n-th disk with that length, and for the
// merges, which may add as much to each base as its layer has.
func (rd *round) checkRoomForLayer(
	ctx context.Context, partner hypervisor.Host, n int, layer disk.Ref, length int64,
) error {
	d := &rd.disks[n]
	if d.isFull {
		return nil
	}
	d.layerBytes = length
	needed := length
	for _, other := range rd.disks {
		if other.from.Pool == layer.Pool {
			needed += other.layerBytes
		}
	}
	room, err := rd.measureRoom(ctx, partner, poolOnHost{layer.Host, layer.Pool}, needed)
	if err != nil {
		return err
	}
	room.purpose = forReplica
	return room.checkSpare(needed)
}

// spare returns the bytes that can be used without endangering the pool's guests.
func (s scratchRoom) spare() int64 { return max(0, s.free-max(s.reserve, s.forRoot)) }

func (s scratchRoom) checkSpare(needed int64) error {
	if needed <= s.spare() {
		return nil
	}
	return roomError{fmt.Errorf("%w: pool %s on %s can spare %s, and needs %s for %s", hypervisor.ErrNoSpace,
		s.pool.Path, s.host, phrase.RoughBytes(s.spare()), phrase.RoughBytes(needed), s.purpose)}
}

// poolOnHost is the key of roundTable.rooms.
type poolOnHost struct {
	host spec.Address
	pool hypervisor.Pool
}

// measureRoom returns the room in a pool of h, exactly enough to decide about that many bytes.
func (rd *round) measureRoom(ctx context.Context, h hypervisor.Host, at poolOnHost, needed int64) (scratchRoom, error) {
	if stored, ok := rd.env.rounds.rooms.Load(at); ok {
		if known := stored.(measuredRoom); time.Since(known.at) < roomMaxAge && needed < known.spare()/roomMargin {
			known.free -= needed
			rd.env.rounds.rooms.Store(at, known)
			return known.scratchRoom, nil
		}
	}
	room, err := rd.measureScratchRoom(ctx, h, at.pool, "")
	room.host = rd.hostName(at.host)
	if err != nil {
		return room, fmt.Errorf("pool %s on %s: %w", at.pool.Path, room.host, err)
	}
	rd.env.rounds.rooms.Store(at, measuredRoom{room, time.Now()})
	return room, nil
}

// whilePoolsLast runs work, and ends it before one of the pools of h is full. Unlike whileRoomLasts, it ends no job of
// the guest, which may be an operation's by then.
func whilePoolsLast(
	ctx context.Context, h hypervisor.Host, rooms []scratchRoom, work func(context.Context) error,
) error {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, room := range rooms {
		watchers.Go(func() { stop(room.watch(ctx, h, false, ctx.Done())) })
	}
	return causeOf(ctx, work(ctx))
}
