package driftcontrol

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// Run runs the drift controller until ctx ends or the leader's term does. The caller must be the leader, and must
// execute the operations that Run approves.
func Run(ctx context.Context, env Env, opts Options) error {
	ctx, cancel := context.WithCancel(ctx)
	c := &driftController{
		env: env, opts: opts.withDefaults(env.Record), epoch: env.Record.Term(),
		events:         make(chan spec.Address),
		observations:   make(chan observation, 64),
		finished:       make(chan func()),
		hosts:          map[spec.Address]*watchedHost{},
		sharedListedAt: map[string]time.Time{},
		sharedBasis:    map[string]state.State{},
		ledger:         newLedger(),
		last:           roundState{statusDirty: true},
	}
	defer c.workers.Wait()
	defer cancel()
	defer env.Publish(nil)
	return c.run(ctx)
}

// driftController is the state of one Run. The main loop's goroutine owns it. Other goroutines observe hosts, listen
// for events or run a round or a chore, and report back through its channels.
type driftController struct {
	env     Env
	opts    Options
	epoch   uint64
	workers sync.WaitGroup

	events       chan spec.Address
	observations chan observation
	finished     chan func() // what the main loop is to do at the end of a round or chore

	hosts    map[spec.Address]*watchedHost
	schedule schedule

	index         uint64 // index of the record at the last readRecord
	revision      uint64
	moved         []spec.Moved // the moved blocks of that revision
	operations    state.Map[*state.Operation]
	idleApprovals uint64         // state.Approvals when the record last had no open operation
	idleDesired   *state.Desired // as last read while no operation was open
	settings      state.Settings
	site          *state.Site
	restoration   *state.Restoration
	readAt        time.Time // when readRecord last read the record

	seen           *observed.Fleet        // own observations that were compared so far; may be nil
	observing      int                    // number of observations in progress
	unmerged       []observation          // observations that are not merged yet
	mergeAt        time.Time              // when to merge them; zero if there are none
	sharedListedAt map[string]time.Time   // when a listing of each shared pool was last requested, by path
	sharedBasis    map[string]state.State // the record with which each shared pool's files were compared

	template  requestTemplate
	disks     diskCache
	addresses addressCache
	ended     endedCache

	ledger         *ledger
	inRound        bool           // a repair round is running
	offerBegan     time.Time      // zero unless an offer is being decided
	ready          bool           // every host has been observed in this term
	notBefore      time.Time      // earliest start of the next repair round or chore
	last           roundState     // results of the last repair round
	needsRound     bool           // a change since that round calls for another
	housekeepingAt time.Time      // when housekeeping is next due
	unswept        []spec.Address // hosts that may have stale definitions
	sweeping       bool
	rebalancing    bool
	rebalanced     time.Time    // when the last rebalance ended
	rebalanceErr   error        // that of the last rebalance
	sharedCutOff   atomic.Value // see readCutOff
	cutOff         string       // why this controller considers itself cut off from the fleet, or ""
	gapsAt         time.Time    // when the gaps or cutOff last changed
}

// These constants pace the main loop.
const (
	recordInterval = 500 * time.Millisecond // shortest time between two reads of a changing record
	mergeAfter     = 50 * time.Millisecond  // how long observations are collected for one merge
	idleWait       = time.Minute            // sleep of the main loop when nothing is scheduled
	restFactor     = 10                     // the pause after a round, as a multiple of its planning time
	mergePerHost   = 50 * time.Microsecond  // a merge copies the table of all hosts, so a large fleet collects longer
	minRest        = time.Second
	maxRest        = time.Minute // planning may have waited for an external scheduler
)

func (c *driftController) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	// A new leader has more urgent work than housekeeping.
	c.housekeepingAt = time.Now().Add(jitter(c.opts.Housekeeping))
	for {
		changes := c.env.Record.Changes()
		if err := c.readRecord(ctx); err != nil {
			return err
		}
		c.opts.Offers.checkSubmission(c.env.Record.State(), conditions{c.opts.Policy(), c.cutOff, c.gapsAt})
		c.mergeObservations()
		c.startObservations(ctx)
		c.startDueChores(ctx)
		c.startDueRound(ctx)
		c.publishStatus()
		wait := c.nextWake()
		timer.Reset(wait)
		if c.env.Record.State().Index != c.index {
			changes = nil // A change is already pending, and the timer is set for reading it.
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case address := <-c.events:
			c.observeSoon(address)
		case obs := <-c.observations:
			c.acceptObservation(obs)
			for range len(c.observations) { // A batch costs little more than a single one.
				c.acceptObservation(<-c.observations)
			}
		case finish := <-c.finished:
			finish()
		case <-c.opts.Offers.wake:
		case <-changes:
		case <-timer.C:
		}
	}
}

// readRecord reacts to changes in the record, at most once in recordInterval.
func (c *driftController) readRecord(ctx context.Context) error {
	st := c.env.Record.State()
	if st.Index == c.index || time.Since(c.readAt) < recordInterval {
		return nil
	}
	if c.env.Record.Term() != c.epoch {
		return fmt.Errorf("%w: another term has begun", commit.ErrNotLeader)
	}
	if c.revision != st.Revision || len(c.hosts) == 0 {
		c.syncHosts(ctx, st)
		c.followRenames(st)
		for _, h := range c.hosts {
			h.fullDue = time.Time{} // The revision may have changed its pools.
		}
		c.needsRound = true
		c.ready = c.ready || len(c.hosts) == 0
	}
	if c.idleApprovals != st.Approvals && st.OpenUnreleased() == 0 {
		c.idleApprovals, c.needsRound = st.Approvals, true // Finished operations may have left work.
	}
	isIdle := !drift.HasWorkBesideBackups(st)
	for _, op := range state.Changed(c.operations, st.Operations) {
		if op.Phase.Final() && (isIdle || st.BackupHost(op) != "") {
			c.needsRound = true // What comes next must not wait for the slowest backup.
		} else if was, ok := c.operations.Get(op.ID); op.IsReleased() &&
			(!ok || !was.IsReleased() || was.IsStored() != op.IsStored()) {
			c.needsRound = true // Its turn is free.
		}
	}
	c.operations = st.Operations
	if c.idleDesired != st.Desired && isIdle {
		c.idleDesired, c.needsRound = st.Desired, true // Clients change it without a revision, as by an unlock.
	}
	if !reflect.DeepEqual(c.settings, st.Settings) {
		c.settings, c.needsRound, c.last.statusDirty = st.Settings, true, true
	}
	c.followSite(st.Site)
	c.followRestoration(st.Restoration)
	c.index, c.readAt, c.revision = st.Index, time.Now(), st.Revision
	return nil
}

// followRenames brings housekeeping forward once a revision has new moved blocks. It writes the new addresses into the
// labels, without which a takeover would find the old ones.
func (c *driftController) followRenames(st state.State) {
	if st.Desired == nil {
		return
	}
	if moved := st.Desired.Spec.Moved; len(moved) > 0 && c.index != 0 && !slices.Equal(moved, c.moved) {
		c.housekeepingAt = time.Now()
	}
	c.moved = st.Desired.Spec.Moved
}

// nextWake returns the time until the next scheduled work.
func (c *driftController) nextWake() time.Duration {
	now := time.Now()
	next := now.Add(idleWait)
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(next) {
			next = t
		}
	}
	if c.env.Record.State().Index != c.index {
		sooner(c.readAt.Add(recordInterval))
	}
	sooner(c.mergeAt)
	if c.observing < c.opts.Parallel {
		sooner(c.schedule.next())
	}
	sooner(c.nextChoreAt(now))
	if !c.inRound {
		sooner(c.nextRoundAt(now))
	}
	return max(next.Sub(now), time.Millisecond)
}

// jitter returns d plus or minus a tenth, to spread out work that has the same interval.
func jitter(d time.Duration) time.Duration {
	return d - d/10 + rand.N(d/5+1)
}
