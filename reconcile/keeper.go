package reconcile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/spec"
)

// Keeping says how a fleet is kept as it should be. Zero fields have defaults.
type Keeping struct {
	Interval time.Duration // between two full looks at a host, give or take a tenth; 0: DefaultInterval
	Debounce time.Duration // from an event to the look that it causes; 0: DefaultDebounce
	// how long a difference must have lasted before anything is done about it; 0: DefaultConfirm
	Confirm time.Duration
	// how long a host that came back must have answered before its guests are touched; 0: DefaultSteady
	Steady       time.Duration
	Housekeeping time.Duration // between two rounds of it; 0: DefaultHousekeeping
	Parallel     int           // hosts looked at at once; 0: Options.Observe
	// Policy is what may be done unasked; nil: what the record's settings say.
	Policy func() planner.Policy
	Offers *Offers // specs that nobody has agreed to yet; nil: there are none
	Meter  Meter   // nil: nobody counts
}

// The defaults of Options.
const (
	DefaultInterval     = time.Minute
	DefaultDebounce     = 200 * time.Millisecond
	DefaultConfirm      = 3 * time.Second
	DefaultSteady       = 30 * time.Second
	DefaultHousekeeping = 10 * time.Minute
)

// Meter receives the drift controller's measurements and status. Its methods must not block.
type Meter interface {
	// Looked is called after each observation of a host.
	Looked(took time.Duration, reached bool)
	// Planned is called after each attempt to compute a plan, from any goroutine.
	Planned(origin Origin, took time.Duration, err error)
	// Mending is called when the repair of n differences of one kind was approved.
	Mending(kind drift.Kind, n int)
	// Stands is called with each new status.
	Stands(drift.Standing)
}

func (o Keeping) withDefaults(c *Controller) Keeping {
	or := func(d *time.Duration, otherwise time.Duration) {
		if *d <= 0 {
			*d = otherwise
		}
	}
	or(&o.Interval, DefaultInterval)
	or(&o.Debounce, DefaultDebounce)
	or(&o.Confirm, DefaultConfirm)
	or(&o.Steady, DefaultSteady)
	or(&o.Housekeeping, DefaultHousekeeping)
	if o.Parallel <= 0 {
		o.Parallel = c.opts.ParallelHosts
	}
	if o.Policy == nil {
		o.Policy = func() planner.Policy { return policyOf(c.rec.State().Settings) }
	}
	if o.Offers == nil {
		o.Offers = NewOffers()
	}
	if o.Meter == nil {
		o.Meter = noMeter{}
	}
	return o
}

// Origin is the reason for which a plan is computed.
type Origin string

// The origins.
const (
	ForDrift  Origin = "drift"  // to repair drift
	ForOffers Origin = "offers" // to decide about an offered spec
)

type noMeter struct{}

func (noMeter) Looked(time.Duration, bool)           {}
func (noMeter) Planned(Origin, time.Duration, error) {}
func (noMeter) Mending(drift.Kind, int)              {}
func (noMeter) Stands(drift.Standing)                {}

// policyOf returns the policy for automatic approval that the settings define.
func policyOf(s state.Settings) planner.Policy {
	return planner.Policy{
		Auto: planner.AutoApply(s.Auto()),
		Cap:  planner.Cap{Count: s.CapCount, Share: float64(s.CapPercent) / 100},
	}
}

// Keep keeps the fleet as the spec in force says, until ctx ends or this process no longer leads: it looks at the
// hosts, on their events and at an interval, reports what is not as recorded, and mends what the settings let it
// mend. Beside it Run must be running, which carries out what Keep approves. Offers are taken up by it too.
//
// An event is never believed: it only makes a look happen soon. What a look shows is mended through the same
// planner, the same judgement and the same approval as what people apply.
func (c *Controller) Keep(ctx context.Context, how Keeping) error {
	if err := c.checkLeader(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	k := &driftController{
		c: c, opts: how.withDefaults(c), epoch: c.rec.Term(), hosts: map[spec.Address]*watchedHost{},
		sharedListedAt: map[string]time.Time{}, sharedBasis: map[string]state.State{},
		events: make(chan spec.Address), observations: make(chan observation, 64), results: make(chan roundResult),
		ledger: newLedger(), last: roundState{statusDirty: true},
	}
	defer k.workers.Wait()
	defer cancel()
	defer c.driftStatus.Store(nil)
	return k.run(ctx)
}

// Standing tells what is not as recorded, and whether anything is done about it. ok is false when nobody keeps the
// fleet here.
func (c *Controller) Standing() (standing drift.Standing, ok bool) {
	if s := c.driftStatus.Load(); s != nil {
		return *s, true
	}
	return drift.Standing{}, false
}

// driftController is the state of one Run. The main loop's goroutine owns it. Other goroutines observe hosts, listen
// for events or run a round, and report back through its channels.
type driftController struct {
	c       *Controller
	opts    Keeping
	epoch   uint64
	workers sync.WaitGroup

	events       chan spec.Address
	observations chan observation
	results      chan roundResult

	hosts         map[spec.Address]*watchedHost
	schedule      schedule
	index         uint64 // index of the record at the last readRecord
	revision      uint64
	idleApprovals uint64 // state.Approvals when the record last had no open operation
	settings      state.Settings
	readAt        time.Time // when readRecord last read the record
	// this controller's own observations that detectDrift has compared; may be nil
	seen           *planner.Observed
	observing      int                    // number of observations in progress
	unmerged       []observation          // observations that are not merged yet
	mergeAt        time.Time              // when to merge them; zero if there are none
	sharedListedAt map[string]time.Time   // when a listing of each shared pool was last requested, by path
	sharedBasis    map[string]state.State // the record with which each shared pool's files were compared
	template       requestTemplate
	disks          diskCache
	addresses      addressCache
	ended          endedCache

	ledger         *ledger
	inRound        bool
	ready          bool       // every host has been observed in this term
	notBefore      time.Time  // earliest start of the next repair or housekeeping round
	last           roundState // results of the last repair round
	needsRound     bool       // a change since that round calls for another
	housekeepingAt time.Time  // when housekeeping is next due
	cutOff         string     // why this controller considers itself cut off from the fleet, or ""
}

// These constants pace the main loop.
const (
	recordInterval = 500 * time.Millisecond // shortest time between two reads of a changing record
	mergeAfter     = 50 * time.Millisecond  // how long observations are collected for one merge
	idleWait       = time.Minute            // sleep of the main loop when nothing is scheduled
	restFactor     = 10                     // the pause after a round, as a multiple of its planning time
	mergePerHost   = 50 * time.Microsecond  // a merge copies the table of all hosts, so a large fleet collects longer
	minRest        = time.Second
)

func (k *driftController) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	// A new leader has more urgent work than housekeeping.
	k.housekeepingAt = time.Now().Add(jitter(k.opts.Housekeeping))
	for {
		changes := k.c.rec.Changes()
		if err := k.readRecord(ctx); err != nil {
			return err
		}
		k.opts.Offers.checkSubmission(k.c.rec.State(), k.opts.Policy())
		k.mergeObservations()
		k.startObservations(ctx)
		k.startDueRound(ctx)
		k.publishStatus()
		wait := k.nextWake()
		timer.Reset(wait)
		if k.c.rec.State().Index != k.index {
			changes = nil // A change is already pending, and the timer is set for reading it.
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case address := <-k.events:
			k.observeSoon(address)
		case l := <-k.observations:
			k.acceptObservation(l)
			for range len(k.observations) { // A batch costs little more than a single one.
				k.acceptObservation(<-k.observations)
			}
		case a := <-k.results:
			k.finishRound(a)
		case <-k.opts.Offers.wake:
		case <-changes:
		case <-timer.C:
		}
	}
}

// readRecord reacts to changes in the record, at most once in recordInterval.
func (k *driftController) readRecord(ctx context.Context) error {
	st := k.c.rec.State()
	if st.Index == k.index || time.Since(k.readAt) < recordInterval {
		return nil
	}
	if k.c.rec.Term() != k.epoch {
		return fmt.Errorf("%w: another term has begun", ErrNotLeader)
	}
	if k.revision != st.Revision || len(k.hosts) == 0 {
		k.syncHosts(ctx, st)
		for _, h := range k.hosts {
			h.fullDue = time.Time{} // The revision may have changed its pools.
		}
		k.needsRound = true
		k.ready = k.ready || len(k.hosts) == 0
	}
	if k.idleApprovals != st.Approvals && st.OpenOperations() == 0 {
		k.idleApprovals, k.needsRound = st.Approvals, true // Finished operations may have left work.
	}
	if !reflect.DeepEqual(k.settings, st.Settings) {
		k.settings, k.needsRound, k.last.statusDirty = st.Settings, true, true
	}
	k.index, k.readAt, k.revision = st.Index, time.Now(), st.Revision
	return nil
}

// nextWake returns the time until the next scheduled work.
func (k *driftController) nextWake() time.Duration {
	now := time.Now()
	next := now.Add(idleWait)
	sooner := func(t time.Time) {
		if !t.IsZero() && t.Before(next) {
			next = t
		}
	}
	if k.c.rec.State().Index != k.index {
		sooner(k.readAt.Add(recordInterval))
	}
	sooner(k.mergeAt)
	if k.observing < k.opts.Parallel {
		sooner(k.schedule.next())
	}
	if !k.inRound {
		sooner(k.nextRoundAt(now))
	}
	return max(next.Sub(now), time.Millisecond)
}

// jitter returns d plus or minus a tenth, to spread out work that has the same interval.
func jitter(d time.Duration) time.Duration {
	return d - d/10 + rand.N(d/5+1)
}
