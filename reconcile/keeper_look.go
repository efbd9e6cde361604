package reconcile

import (
	"context"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// watchedHost is the drift controller's state for one host.
type watchedHost struct {
	spec      *spec.Host
	due       time.Time // time of the next observation
	fullDue   time.Time // time of the next full observation, which includes pools and CPUs
	position  int       // index in the schedule
	observing bool
	dirty     bool // an event arrived during the current observation

	seen      bool // it was observed in this term, whether it answered or not
	reachable bool
	steadyAt  time.Time // when repairs may resume after the host came back
	flaps     int       // how often it came back recently
	lostAt    time.Time

	filesBasis state.State        // the record with which its files were last compared
	stopEvents context.CancelFunc // stops the event listener
}

// observation is the result of observing one host.
type observation struct {
	address     spec.Address
	host        *watchedHost // the host's state when the observation began
	sharedPools []string     // shared pools that it was asked to list
	before      state.State  // the record when the observation began
	filesBasis  state.State  // the record with which files were compared
	part        observe.Partial
	took        time.Duration
	err         error
}

// syncHosts starts and stops watching hosts to match the record.
func (k *driftController) syncHosts(ctx context.Context, st state.State) {
	now := time.Now()
	first := len(k.hosts) == 0
	there := map[spec.Address]bool{}
	for _, h := range k.c.hostsToObserve(st, nil) {
		there[h.Address] = true
		if old := k.hosts[h.Address]; old != nil {
			if reflect.DeepEqual(targetOf(old.spec), targetOf(h)) {
				old.spec = h
				continue
			}
			old.deafen() // Its connection parameters have changed.
			k.schedule.remove(old)
			k.forgetObservation(h.Address)
		}
		ctx, stop := context.WithCancel(ctx)
		k.hosts[h.Address] = &watchedHost{spec: h, fullDue: now, stopEvents: stop}
		k.schedule.set(k.hosts[h.Address], now)
		k.workers.Go(func() { k.listenForEvents(ctx, h.Address, h) })
	}
	for address, h := range k.hosts {
		if !there[address] {
			h.deafen()
			k.schedule.remove(h)
			delete(k.hosts, address)
			k.forgetObservation(address)
			k.ledger.forget(address)
		}
	}
	if first {
		k.c.log.Debug("keeping the fleet", "hosts", len(k.hosts), "interval", k.opts.Interval.String())
	}
}

// forgetObservation drops the observation of a host that was replaced or removed.
func (k *driftController) forgetObservation(address spec.Address) {
	if k.seen == nil || k.seen.Hosts[address] == nil {
		return
	}
	next := *k.seen
	next.Hosts = maps.Clone(next.Hosts)
	delete(next.Hosts, address)
	k.seen = &next
}

// observeSoon brings a host's next observation forward.
func (k *driftController) observeSoon(address spec.Address) {
	h := k.hosts[address]
	if h == nil {
		return
	}
	if h.observing {
		h.dirty = true
		return
	}
	if soon := time.Now().Add(k.opts.Debounce); h.due.After(soon) {
		k.schedule.set(h, soon)
	}
}

// startObservations starts the observations that are due, most overdue first, up to Options.Parallel at once.
func (k *driftController) startObservations(ctx context.Context) {
	now := time.Now()
	for k.observing < k.opts.Parallel {
		h := k.schedule.take(now)
		if h == nil {
			return
		}
		address := h.spec.Address
		h.observing = true
		k.observing++
		brief := h.fullDue.After(now)
		one, asked := k.look(h.spec, brief)
		before := k.c.rec.State()
		files := k.disks.st
		k.workers.Go(func() {
			begun := time.Now()
			seen, err := one.At(ctx, begun.UTC())
			select {
			case k.observations <- observation{
				address, h, asked, before, files, observe.Partial{Seen: seen, Brief: brief}, time.Since(begun), err,
			}:
			case <-ctx.Done():
			}
		})
	}
}

// look returns a look at one host, and the shared pools that it is to list: each is listed once in an interval.
func (k *driftController) look(h *spec.Host, brief bool) (l observe.Look, asked []string) {
	st := k.c.rec.State()
	l = k.template.get(k.c, st)
	l.Hosts, l.Brief = []*spec.Host{h}, brief
	l.Disks, _ = k.disks.lookup(st)
	if !brief {
		l.CPUs = k.disks.cpus()
	}
	for _, p := range l.Pools {
		if p.Shared && !brief && time.Since(k.sharedListedAt[p.Path]) >= k.opts.Interval {
			asked = append(asked, p.Path)
			k.sharedListedAt[p.Path] = time.Now()
		}
	}
	l.Share = func(path string) bool { return slices.Contains(asked, path) }
	return l, asked
}

// requestTemplate caches the part that observation requests have in common. Building it walks all hosts of the record,
// so without the cache the cost of observing one host would grow with the fleet.
type requestTemplate struct {
	request observe.Look
	desired *state.Desired
	expires time.Time
}

// templatePerHost is a template's lifetime per host. That makes half a second for 10,000 hosts, which is no longer than
// an observation may take to reach its host.
const templatePerHost = 50 * time.Microsecond

func (t *requestTemplate) get(c *Controller, st state.State) observe.Look {
	if now := time.Now(); t.desired != st.Desired || !now.Before(t.expires) {
		*t = requestTemplate{
			c.newObserveRequest(st, nil), st.Desired, now.Add(time.Duration(st.Hosts.Len()) * templatePerHost),
		}
	}
	t.request.Last = c.lastSeen()
	return t.request
}

// acceptObservation queues a finished observation for merging, and schedules the host's next one.
func (k *driftController) acceptObservation(l observation) {
	k.observing--
	h := k.hosts[l.address]
	if h != l.host || l.err != nil { // The host was replaced meanwhile, or the observation was cancelled.
		k.releaseSharedPools(l.sharedPools)
		return
	}
	now := time.Now()
	first := !h.seen
	h.observing, h.seen = false, true
	h.due = now.Add(jitter(k.opts.Interval))
	if first { // Spread the hosts over the interval from now on.
		h.due = now.Add(k.opts.Interval/2 + rand.N(k.opts.Interval/2+1))
	}
	if mutant.LoseEvent {
		h.due = now.AddDate(1, 0, 0)
	}
	if !l.part.Brief {
		h.fullDue, h.filesBasis = h.due, l.filesBasis
		for _, path := range l.part.Seen.Listed {
			k.sharedBasis[path] = l.filesBasis
		}
	} else if h.fullDue.Before(h.due) {
		h.due = h.fullDue
	}
	if h.dirty {
		h.dirty = false
		h.due = now.Add(k.opts.Debounce)
	}
	reached := l.part.Seen.Hosts[l.address].Reachable
	k.opts.Meter.Looked(l.took, reached)
	k.updateReachability(h, reached, first)
	k.schedule.set(h, h.due)
	k.unmerged = append(k.unmerged, l)
	if k.mergeAt.IsZero() {
		k.mergeAt = now.Add(max(mergeAfter, time.Duration(len(k.hosts))*mergePerHost))
	}
	k.releaseSharedPools(slices.DeleteFunc(l.sharedPools, func(path string) bool {
		return slices.Contains(l.part.Seen.Listed, path)
	}))
}

// releaseSharedPools lets another observation list the shared pools that one has failed to list.
func (k *driftController) releaseSharedPools(paths []string) {
	for _, path := range paths {
		delete(k.sharedListedAt, path)
	}
}

// maxFlaps limits how often the waiting time for a flapping host doubles.
const maxFlaps = 5

// updateReachability notes whether a host answered. A host that comes back gets no repairs for a while, and for twice
// as long each time.
func (k *driftController) updateReachability(h *watchedHost, reached, first bool) {
	now := time.Now()
	switch {
	case reached && !first && !h.reachable:
		if now.Sub(h.lostAt) > time.Hour {
			h.flaps = 0
		}
		h.steadyAt = now.Add(k.opts.Steady << h.flaps)
		h.flaps = min(h.flaps+1, maxFlaps)
		h.fullDue = now // A host that was away gets a full observation.
		h.due = now.Add(k.opts.Debounce)
		k.needsRound = true
	case !reached && (first || h.reachable):
		h.lostAt = now
		k.needsRound = true
	}
	h.reachable = reached
}

// mergeObservations merges the collected observations when that is due, and compares them with the record.
func (k *driftController) mergeObservations() {
	if k.mergeAt.IsZero() || time.Now().Before(k.mergeAt) {
		return
	}
	fresh := slices.DeleteFunc(k.unmerged, func(l observation) bool { return k.hosts[l.address] != l.host })
	k.unmerged, k.mergeAt = nil, time.Time{}
	k.ready = k.ready || k.hasObservedAll()
	parts := make([]observe.Partial, len(fresh))
	for i := range fresh {
		parts[i] = fresh[i].part
	}
	k.c.mergeObserved(parts...)
	k.seen = observe.Merge(k.seen, parts...)
	k.detectDrift(fresh)
}

// mergeObserved merges observations of some hosts into the last observation.
func (c *Controller) mergeObserved(parts ...observe.Partial) {
	for i := range parts {
		for address, h := range parts[i].Seen.Hosts {
			if h.Reachable {
				c.hosts.markSeen(address, parts[i].Seen.At)
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = observe.Merge(c.seen, parts...)
}

// listenForEvents notifies the main loop of a host's events until ctx ends. It passes on only the address, because an
// observation finds out what changed.
func (k *driftController) listenForEvents(ctx context.Context, address spec.Address, s *spec.Host) {
	for again := false; ctx.Err() == nil; again = true {
		if host, err := k.c.hosts.connect(ctx, s); err == nil {
			k.relay(ctx, address, host, again)
		}
		select { // The subscription failed, or the connection was closed.
		case <-time.After(jitter(k.opts.Interval / resubscribesPerInterval)):
		case <-ctx.Done():
		}
	}
}

// resubscribesPerInterval is how often in Options.Interval a failed event subscription is retried.
const resubscribesPerInterval = 10

// relay passes the events of one connection on. again: what happened before it listens isn't known.
func (k *driftController) relay(ctx context.Context, address spec.Address, host hypervisor.Host, again bool) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	events, err := host.Events(ctx)
	if err != nil {
		return
	}
	for more := true; more; {
		if !again {
			_, more = <-events // closed when the connection is gone, which is news too
		}
		again = false
		select {
		case k.events <- address:
		case <-ctx.Done():
		}
	}
}

// deafen stops listening to a host.
func (h *watchedHost) deafen() { h.stopEvents() }
