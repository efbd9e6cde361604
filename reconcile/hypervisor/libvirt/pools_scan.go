package libvirt

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"
	"golang.org/x/sync/semaphore"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// These are the interval and the time limit for retrying a call that libvirt refuses because a pool or volume is busy.
const (
	busyRetryInterval = 50 * time.Millisecond
	busyTimeout       = 20 * time.Second
)

// poolScans orders the scans of one pool. libvirt refuses a scan while a volume is being created, so a series of
// creations would starve it.
type poolScans struct {
	turn      *semaphore.Weighted // A creation takes 1, and a scan takes wholePool.
	begun     atomic.Uint64       // counts the scans
	succeeded uint64              // the number of the last one that did; guarded by turn

	succeededAt atomic.Pointer[time.Time]
}

const wholePool = math.MaxInt32

func (h *host) scansOf(ref golibvirt.StoragePool) *poolScans {
	scans := &poolScans{turn: semaphore.NewWeighted(wholePool)}
	if storagexml.IsTemporary(ref.Name) { // It has only one user.
		return scans
	}
	known, _ := h.scans.LoadOrStore(ref.UUID, scans)
	return known.(*poolScans)
}

// refreshPool rescans a pool's directory. libvirt knows only the files of its last scan, while other hosts write to
// shared pools. A scan opens every file, so callers that wait at the same time share one.
func (h *host) refreshPool(ctx context.Context, ref golibvirt.StoragePool) error {
	scans := h.scansOf(ref)
	earlier := scans.begun.Load()
	if err := h.awaitTurn(ctx, ref, scans); err != nil {
		return err
	}
	defer scans.turn.Release(wholePool)
	if scans.succeeded > earlier {
		return nil
	}
	number := scans.begun.Add(1)
	err := h.scanPool(ctx, ref)
	if err == nil {
		scans.succeeded = number
		scans.succeededAt.Store(new(time.Now()))
	}
	return err
}

// awaitTurn acquires the whole pool, unless that turns out to hang. The scan before may wait to the end of its limit.
func (h *host) awaitTurn(ctx context.Context, ref golibvirt.StoragePool, scans *poolScans) error {
	waiting, wake := context.WithCancel(ctx)
	defer wake()
	var fault hypervisor.PoolFault
	leave, err := h.hangs.admit(storageNeed{dir: h.hangs.folderOf(ref.Name)}, func(found hypervisor.PoolFault) {
		fault = found
		wake()
	})
	if err != nil {
		return err
	}
	err = scans.turn.Acquire(waiting, wholePool)
	leave()
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &rpcconn.NotSentError{Err: ctx.Err()}
	}
	return &hypervisor.PoolError{Fault: fault, Err: errors.New("an earlier call still waits for it")}
}

// scanPool waits for the volumes that other clients are creating, and scans the pool.
func (h *host) scanPool(ctx context.Context, ref golibvirt.StoragePool) error {
	ctx = h.forPool(hypervisor.ForMeasuring(ctx), ref.Name)
	deadline := time.Now().Add(h.opts.stretch(busyTimeout))
	for {
		err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolRefresh(ref, 0) })
		// This is the answer while a volume is being created or opened. A scan that has failed with the same code has
		// stopped the pool, which ends the loop too.
		if !reply.Matches(err, golibvirt.ErrInternalError, reply.FromStorage) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: volumes are being made in it without end: %w", hypervisor.ErrState, err)
		}
		if !pause(ctx, busyRetryInterval) {
			return &rpcconn.NotSentError{Err: ctx.Err()}
		}
	}
}
