package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// errRoundGivesWay ends a round for other work on its guest or its replica. That is no failure.
var errRoundGivesWay = errors.New("the round has given way")

// errGuestNeeded is the errRoundGivesWay of an operation, which ends the round's block job by itself.
var errGuestNeeded = fmt.Errorf("%w to an operation", errRoundGivesWay)

// backupPatience is how long a round may read before a scheduled backup stops waiting for it.
const backupPatience = time.Minute

// Rounds is what a controller knows of the rounds of replicas, beyond the record.
type Rounds struct {
	env   *hostwork.Env
	stall time.Duration

	mu          sync.Mutex
	slots       map[string]*roundSlot // by the UUID of the guest
	batch       *noteBatch            // the notes that wait for company
	running     int
	isScheduled bool // Run is running

	turns loop.Locks[turnKey]
	rooms sync.Map // by poolOnHost, a measuredRoom
}

// New returns the rounds of a controller. stall is how long a migration may go without progress.
func New(env *hostwork.Env, stall time.Duration) *Rounds { return &Rounds{env: env, stall: stall} }

// roundSlot is what Rounds knows of one replica.
type roundSlot struct {
	// Rounds.mu guards these.
	status       planner.RoundStatus
	job, reading *roundWork      // the background round, and the part of it that holds the guest
	guest        *state.Instance // as it was when job began
	workingSince time.Time       // when job began, or got its turn for a full copy
	ended        time.Time       // when the last job did
	notBefore    time.Time       // the end of the pause after a failure
	isQuiet      bool            // no round has left a block job, a freeze or a copier
	gaveWay      bool            // a scheduled backup has ended a reading, and none was completed since
	isExcluded   bool            // see Rounds.Exclude
	suspensions  int             // see Rounds.Suspend

	// These belong to the round that runs: job, or that of an operation with OntoReplica.
	unused    string              // the token of Replica.Next, if none of its names was used
	gone      []state.ReplicaFile // the files that were deleted since the last note
	idle      string              // see fingerprintGuest
	swept     uint64              // the guest's generation when its disks were last searched for unknown marks
	explained bool                // the history tells of a full copy, and no other kind of round has followed it
	unfrozen  bool                // the last reading wasn't quiesced, although the block asks for that

	sendFailed    time.Time // when a file has last failed to go from host to host
	compareFailed time.Time // when a comparison has last failed
	walkFailed    time.Time // when a host has last been unable to walk a disk
}

// roundWork is work in another goroutine.
type roundWork struct {
	began time.Time
	stop  context.CancelCauseFunc
	ended chan struct{}
}

func beginRoundWork(ctx context.Context) (context.Context, *roundWork) {
	ctx, stop := context.WithCancelCause(ctx)
	return ctx, &roundWork{began: time.Now(), stop: stop, ended: make(chan struct{})}
}

// end interrupts the work for an operation, and waits until it has returned. w may be nil.
func (w *roundWork) end() {
	if w != nil {
		w.stop(errGuestNeeded)
		<-w.ended
	}
}

// slotOf returns the slot of a guest. The caller holds the mutex.
func (t *Rounds) slotOf(uuid string) *roundSlot {
	if t.slots == nil {
		t.slots = map[string]*roundSlot{}
	}
	if t.slots[uuid] == nil {
		t.slots[uuid] = &roundSlot{}
	}
	return t.slots[uuid]
}

// update calls change with the slot of a guest, under the mutex.
func (t *Rounds) update(uuid string, change func(*roundSlot)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(t.slotOf(uuid))
}

// TakeGuest takes a guest from the rounds of its replica for an operation, and the replica too if the operation uses it.
// No new round takes them while the record has the operation as running. It never calls the replica's host.
func (t *Rounds) TakeGuest(ctx context.Context, g hostwork.Guest, op *state.Operation) {
	replica := g.Record.State().ReplicaOf(g.Instance)
	if replica == nil {
		return
	}
	rd := t.newRound(g, Use{})
	var job, reading *roundWork
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) {
		job, reading = s.job, s.reading
		if reading != nil {
			s.isQuiet, s.gaveWay = false, s.gaveWay || op.IsScheduledCopy()
		}
	})
	if op.OntoReplica {
		job.end()
	}
	reading.end()
	// An operation with steps has come by here before, and the guest's block jobs are its own.
	// The record names no round for the copier that measures the changes of a stopped guest.
	if reading == nil && replica.Next == nil && !rd.Instance.Stopped ||
		journal.StepsOf(*op).HasSteps() || op.Kind.FromDead() {
		return
	}
	if err := rd.endAbandonedReading(ctx); err != nil { // The steps know better how to treat a silent host.
		rd.Log.Warn("a round of the replica may still be reading the disks", "error", err)
	}
}

func (rd *round) isQuiet() (is bool) {
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { is = s.isQuiet })
	return is
}

// endAbandonedReading thaws the guest and ends its block job or copier, if a round of any controller may have left one.
func (rd *round) endAbandonedReading(ctx context.Context) error {
	if rd.isQuiet() || rd.IsFenced(rd.Instance.Host) {
		return nil
	}
	if err := rd.CheckLeader(); err != nil {
		return err
	}
	h, err := rd.ClaimedHost(ctx, rd.Instance.Host)
	if err == nil {
		err = h.EndCopy(ctx, rd.Instance.UUID)
	}
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.isQuiet = err == nil })
	return err
}

// Exclude waits until no round works on the guest of an instance, and admits none until release is called. It
// does nothing unless the guest has layers, because a round changes its disks only by merging those.
func (t *Rounds) Exclude(instance spec.Address) (release func()) {
	in, ok := t.env.Record.State().Instances.Get(string(instance))
	if !ok || len(in.Layers) == 0 || t.env.Record.State().ReplicaOf(in) == nil {
		return func() {}
	}
	var reading *roundWork
	t.update(in.UUID, func(s *roundSlot) { reading, s.isExcluded = s.reading, true })
	if reading != nil {
		reading.stop(errRoundGivesWay)
		<-reading.ended
	}
	return func() { t.update(in.UUID, func(s *roundSlot) { s.isExcluded = false }) }
}

// Suspend waits until no round reads a guest, and admits none until release is called.
func (t *Rounds) Suspend(ctx context.Context, in *state.Instance) (release func(), err error) {
	if t.env.Record.State().ReplicaOf(in) == nil {
		return func() {}, nil
	}
	var slot *roundSlot
	var reading *roundWork
	t.update(in.UUID, func(s *roundSlot) { slot, reading, s.suspensions = s, s.reading, s.suspensions+1 })
	release = func() { t.update(in.UUID, func(*roundSlot) { slot.suspensions-- }) }
	if reading == nil {
		return release, nil
	}
	select {
	case <-reading.ended:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, context.Cause(ctx)
	}
}

// holdGuest runs work that needs the guest's domain or its disks. An operation on the guest interrupts it.
func (rd *round) holdGuest(ctx context.Context, work func(context.Context) error) error {
	if rd.scheduler == nil { // The round is a part of an operation.
		return work(ctx)
	}
	ctx, reading := beginRoundWork(ctx)
	defer reading.stop(nil)
	isFree := false
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) {
		st := rd.Record.State()
		now, ok := st.Instances.Get(string(rd.Instance.Address))
		isFree = ok && !s.isExcluded && s.suspensions == 0 && st.Busy(now.Address) == nil && whyGuestRests(st, now) == "" &&
			now.Host == rd.Instance.Host && slices.Equal(now.Disks, rd.Instance.Disks)
		if isFree {
			s.reading = reading
		}
	})
	if !isFree {
		return errRoundGivesWay
	}
	defer close(reading.ended)
	defer rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.reading = nil })
	rd.DoubtClaims()
	if err := rd.CheckLeader(); err != nil {
		return err
	}
	return hostwork.CauseOf(ctx, work(ctx))
}

// Await lets a scheduled backup that hasn't begun wait for a round that reads the same guest. A reading that
// outlasts backupPatience loses its turn to the backup, but only once: for the next one, Await returns an error,
// and the backup must be tried again later.
func (t *Rounds) Await(ctx context.Context, op *state.Operation) error {
	st := t.env.Record.State()
	in, ok := st.Instances.Get(string(op.Instance))
	if !ok || op.Phase != state.Pending || !op.IsScheduledCopy() || st.ReplicaOf(in) == nil {
		return nil
	}
	for other := range st.Open() {
		if slices.Contains(other.After, op.ID) {
			return nil
		}
	}
	var reading *roundWork
	var gaveWay bool
	t.update(in.UUID, func(s *roundSlot) { reading, gaveWay = s.reading, s.gaveWay })
	if reading == nil {
		return nil
	}
	select {
	case <-reading.ended:
	case <-ctx.Done():
	case <-time.After(time.Until(reading.began.Add(backupPatience))):
		if gaveWay {
			return errors.New("its disks are being read for its replica, which has given way to a backup before")
		}
	}
	return nil
}
