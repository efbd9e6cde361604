package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/spec"
)

const (
	// roundTurns is how many background rounds at once may read on a host, merge on a host, or send from one host to
	// another. A round takes only the turn of its present stage, so a host that hangs holds up no rounds but its own.
	roundTurns = 4
	// longCopy is the size from which full copies wait for each other, and so leave the turns to the rest.
	longCopy = 4 << 30
)

// turnKey names the turns of the host that is read, of the host that is written, or of the way between them.
type turnKey struct {
	from, to spec.Address
	isLong   bool // it is the only turn for a longCopy
	compares bool // it is the only turn for a comparison on the host from
}

// takeTurn waits for a turn, and returns the function that gives it back. A round in an operation needs none.
func (rd *round) takeTurn(ctx context.Context, key turnKey) (release func(), err error) {
	if rd.scheduler == nil {
		return func() {}, nil
	}
	limit := roundTurns
	if key.isLong {
		limit = 1
		rd.Report(planner.Progress{Step: "waiting for another full copy"})
	}
	if release, err = rd.rounds.turns.Share(ctx, key, limit); err != nil {
		return nil, context.Cause(ctx)
	}
	return release, nil
}

// stallLimit is how long a background round may have a turn without any progress. It outlasts a guest's slowest freeze.
func (rd *round) stallLimit() time.Duration { return 3 * rd.rounds.stall }

// inTurn runs a stage of the round in its turn, and ends it if it stalls.
func (rd *round) inTurn(ctx context.Context, key turnKey, work func(context.Context) error) error {
	release, err := rd.takeTurn(ctx, key)
	if err != nil {
		return err
	}
	defer release()
	if rd.scheduler == nil {
		return work(ctx)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stall := time.AfterFunc(rd.stallLimit(), func() {
		stop(fmt.Errorf("it has made no progress for %s: `novaplan doctor` shows whether a pool hangs",
			phrase.Duration(rd.stallLimit())))
	})
	defer stall.Stop()
	rd.rounds.update(rd.Instance.UUID, func(*roundSlot) { rd.stall = stall })
	defer rd.rounds.update(rd.Instance.UUID, func(*roundSlot) { rd.stall = nil })
	return hostwork.CauseOf(ctx, work(ctx))
}

// readGuest is holdGuest in a turn of the guest's host.
func (rd *round) readGuest(ctx context.Context, work func(context.Context) error) error {
	return rd.inTurn(ctx, turnKey{from: rd.Instance.Host}, func(ctx context.Context) error {
		return rd.holdGuest(ctx, work)
	})
}
