package reconcile

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// ledger tracks the open differences between the hosts and the record.
type ledger struct {
	open   map[drift.Key]*difference
	byHost map[spec.Address][]drift.Key
	notes  []Note // notes that are not yet written to the history
}

// difference is an entry of the ledger.
type difference struct {
	finding   drift.Finding
	since     time.Time
	count     int  // number of observations that found it
	reported  bool // a note was queued for the history
	triggered bool // its confirmation has triggered a repair round
}

func newLedger() *ledger {
	return &ledger{open: map[drift.Key]*difference{}, byHost: map[spec.Address][]drift.Key{}}
}

// forget drops the differences of a host that is no longer ours.
func (l *ledger) forget(host spec.Address) { l.replace(host, nil, time.Time{}) }

// replace sets the findings of a host. It returns the differences that are new and those that have disappeared.
func (l *ledger) replace(host spec.Address, found []drift.Finding, now time.Time) (fresh, gone []*difference) {
	before := l.byHost[host]
	keys := make([]drift.Key, 0, len(found))
	for _, f := range found {
		key := f.Key()
		e := l.open[key]
		if e == nil {
			e = &difference{since: now}
			l.open[key] = e
			fresh = append(fresh, e)
		}
		e.finding = f
		e.count++
		keys = append(keys, key)
	}
	for _, key := range before {
		if e := l.open[key]; e != nil && e.finding.Host == host && !slices.Contains(keys, key) {
			delete(l.open, key)
			gone = append(gone, e)
		}
	}
	if len(keys) == 0 {
		delete(l.byHost, host)
	} else {
		l.byHost[host] = keys
	}
	return fresh, gone
}

// isConfirmed reports whether a difference was found at least twice and has lasted for Options.Confirm.
func (k *driftController) isConfirmed(e *difference, now time.Time) bool {
	return e.count > 1 && now.Sub(e.since) >= k.opts.Confirm
}

// detectDrift compares new observations with the record and updates the ledger.
func (k *driftController) detectDrift(fresh []observation) {
	st := k.c.rec.State()
	now := time.Now()
	for _, l := range fresh {
		h := k.hosts[l.address]
		o := k.seen.Hosts[l.address]
		found := drift.Look{
			State: st, Before: l.before, Files: k.listingBasis(h), Shared: k.seen, Instance: k.addresses.lookup(st),
			Ended: k.ended.lookup(st),
		}.At(l.address, o)
		first, gone := k.ledger.replace(l.address, found, now)
		for _, key := range k.ledger.byHost[l.address] { // Schedule the observation that confirms them.
			e := k.ledger.open[key]
			if e == nil {
				continue // It was found on another host since.
			}
			if again := e.since.Add(k.opts.Confirm); !k.isConfirmed(e, now) && h.due.After(again) {
				k.schedule.set(h, again)
			}
		}
		if len(first) > 0 {
			h.fullDue = now // Observe its disks too.
			for path, at := range k.sharedListedAt {
				if now.Sub(at) >= k.opts.Confirm {
					delete(k.sharedListedAt, path)
				}
			}
		}
		if len(first)+len(gone) > 0 {
			k.needsRound, k.last.statusDirty = true, true
		}
		k.reportResolved(gone)
	}
	k.reportConfirmed(st, now)
	if k.detectInventoryChange(st, fresh) || len(k.ledger.notes) > 0 {
		k.needsRound = true
	}
}

// listingBasis returns a function that gives the record as it was when one of the host's pools was listed.
func (k *driftController) listingBasis(h *watchedHost) func(state.Pool) state.State {
	return func(p state.Pool) state.State {
		if p.Shared {
			return k.sharedBasis[p.Dir()]
		}
		return h.filesBasis
	}
}

// reportResolved logs and notes the end of differences that were reported.
func (k *driftController) reportResolved(gone []*difference) {
	for _, e := range gone {
		if e.reported {
			k.c.log.Info("as it should be again", "kind", string(e.finding.Kind), "address", string(e.finding.Address),
				"host", string(e.finding.Host))
			k.ledger.addNote(e.finding.Address, fmt.Sprintf("%s: no longer so: %s", e.finding.Kind, e.finding.Message))
		}
	}
}

func (l *ledger) addNote(about spec.Address, text string) {
	l.notes = append(l.notes, Note{about, text})
}

// requeueNotes puts notes that could not be written back at the front of the queue.
func (l *ledger) requeueNotes(unwritten []Note) { l.notes = append(unwritten, l.notes...) }

// reportConfirmed logs and notes newly confirmed differences, and requests a repair round for them.
func (k *driftController) reportConfirmed(st state.State, now time.Time) {
	for _, e := range k.ledger.open {
		if !k.isConfirmed(e, now) {
			continue
		}
		if !e.triggered {
			e.triggered, k.needsRound, k.last.statusDirty = true, true, true
		}
		policy := drift.PolicyFor(st, e.finding.Kind, e.finding.Address)
		if e.reported || policy == state.DriftIgnore {
			continue
		}
		e.reported = true
		k.c.log.Warn("not as recorded", "kind", string(e.finding.Kind), "address", string(e.finding.Address),
			"host", string(e.finding.Host), "found", e.finding.Message, "policy", string(policy))
		k.ledger.addNote(e.finding.Address, fmt.Sprintf("%s: %s (%s)", e.finding.Kind, e.finding.Message, policy))
	}
}

// detectInventoryChange reports whether an observation has to be recorded, and if so flags that for the next round.
func (k *driftController) detectInventoryChange(st state.State, fresh []observation) bool {
	for _, l := range fresh {
		recorded, _ := st.Hosts.Get(string(l.address))
		o := k.seen.Hosts[l.address]
		if !o.Reachable || recorded == nil || recorded.Claimed != o.Claimed {
			continue
		}
		if observe.Changed(recorded, k.c.hostName(st, l.address), o) ||
			recorded.Unread && !planner.Unread(st, l.address, o) {
			k.last.inventoryDirty = true
			return true
		}
	}
	return false
}

// publishStatus publishes the drift status if it may have changed.
func (k *driftController) publishStatus() {
	if !k.last.statusDirty {
		return
	}
	k.last.statusDirty = false
	now := time.Now()
	st := k.c.rec.State()
	s := drift.Standing{At: now, CutOff: k.cutOff, Waits: k.last.waits}
	for _, e := range k.ledger.open {
		policy := drift.PolicyFor(st, e.finding.Kind, e.finding.Address)
		if policy == state.DriftIgnore || !k.isConfirmed(e, now) {
			continue
		}
		s.Reports = append(s.Reports, drift.Report{
			Finding: e.finding, Since: e.since, Policy: policy, Tries: k.last.tries.About(e.finding),
		})
	}
	s.Reports = append(s.Reports, k.last.unfinished...)
	slices.SortFunc(s.Reports, drift.Compare)
	k.c.driftStatus.Store(&s)
	k.opts.Meter.Stands(s)
}

// diskCache caches which files are disks of recorded instances. It is rebuilt when the record has new events, but at
// most once in maxCacheAge.
type diskCache struct {
	st    state.State // the state that the cache was built from
	at    time.Time
	files func(spec.Address, spec.Pool) map[string]bool
	cpus  func() []string // the CPU models of the recorded instances
}

// maxCacheAge is how long data gathered from all instances is reused while the record keeps changing.
const maxCacheAge = 5 * time.Second

func (r *diskCache) lookup(st state.State) (func(spec.Address, spec.Pool) map[string]bool, state.State) {
	if r.files == nil || r.st.LastEvent != st.LastEvent && time.Since(r.at) > maxCacheAge {
		r.st, r.at, r.files, r.cpus = st, time.Now(), RecordedDisks(st), sync.OnceValue(func() []string {
			return RecordedCPUs(st)
		})
	}
	return r.files, r.st
}

// addressCache caches the address of each instance by UUID. It is rebuilt like diskCache.
type addressCache struct {
	event uint64
	at    time.Time
	names map[string]spec.Address
}

// lookup returns a function that builds the cache on demand. Only a domain without a stamp needs it.
func (r *addressCache) lookup(st state.State) func(string) (spec.Address, bool) {
	return func(uuid string) (spec.Address, bool) {
		if r.names == nil || r.event != st.LastEvent && time.Since(r.at) > maxCacheAge {
			r.event, r.at, r.names = st.LastEvent, time.Now(), map[string]spec.Address{}
			for a, in := range st.Instances.All() {
				r.names[in.UUID] = spec.Address(a)
			}
		}
		a, ok := r.names[uuid]
		return a, ok
	}
}

// endedCache caches the UUIDs of terminated instances. It is rebuilt like diskCache.
type endedCache struct {
	event uint64
	at    time.Time
	lives map[string]bool
}

// lookup returns a function that builds the cache on demand. Only a domain that is not in the record needs it.
func (r *endedCache) lookup(st state.State) func(string) bool {
	return func(uuid string) bool {
		if r.lives == nil || r.event != st.LastEvent && time.Since(r.at) > maxCacheAge {
			r.event, r.at, r.lives = st.LastEvent, time.Now(), st.EndedLives()
		}
		return r.lives[uuid]
	}
}
