package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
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
	hostwork.Room
	at time.Time
}

// withTables returns the length of a qcow2 file with that much data.
func withTables(bytes int64) int64 { return bytes + bytes/4096 + 1<<20 }

// findRoom returns the room in a host's pools, with a hostwork.RoomError if the round's files don't fit. Layers are left to
// checkRoomForLayer, because changes that are discards take no room, and a bitmap doesn't tell them from writes.
func (rd *round) findRoom(ctx context.Context, host spec.Address, purpose string) (rooms []hostwork.Room, lack error) {
	h, err := rd.ClaimedHost(ctx, host)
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
		if slices.ContainsFunc(rooms, func(known hostwork.Room) bool { return known.Pool == pool }) {
			continue
		}
		room, err := rd.measureRoom(ctx, h, poolOnHost{host, pool}, needs[pool])
		if err != nil {
			return nil, err
		}
		room.Purpose = purpose
		rooms = append(rooms, room)
		if err := room.CheckSpare(needs[pool]); err != nil {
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
	room.Purpose = forReplica
	return room.CheckSpare(needed)
}

// poolOnHost is the key of Rounds.rooms.
type poolOnHost struct {
	host spec.Address
	pool hypervisor.Pool
}

// measureRoom returns the room in a pool of h, exactly enough to decide about that many bytes.
func (rd *round) measureRoom(ctx context.Context, h hypervisor.Host, at poolOnHost, needed int64) (hostwork.Room, error) {
	if stored, ok := rd.rounds.rooms.Load(at); ok {
		if known := stored.(measuredRoom); time.Since(known.at) < roomMaxAge && needed < known.Spare()/roomMargin {
			known.Free -= needed
			rd.rounds.rooms.Store(at, known)
			return known.Room, nil
		}
	}
	room, err := rd.MeasureRoom(ctx, h, at.host, at.pool, "")
	if err != nil {
		return room, fmt.Errorf("pool %s on %s: %w", at.pool.Path, room.Host, err)
	}
	rd.rounds.rooms.Store(at, measuredRoom{room, time.Now()})
	return room, nil
}
