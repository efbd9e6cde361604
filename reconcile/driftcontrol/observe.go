package driftcontrol

import (
	"context"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner/observed"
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
	slow      bool      // it answers, but couldn't be read in time
	steadyAt  time.Time // when repairs may resume after the host came back
	flaps     int       // how often it came back recently
	backAt    time.Time // when it last came back

	parked     string              // see describeParked
	unusable   []observed.IdlePool // see findUnusablePools
	filesBasis state.State         // the record with which its files were last compared
	stopEvents context.CancelFunc  // stops the event listener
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
func (c *driftController) syncHosts(ctx context.Context, st state.State) {
	now := time.Now()
	first := len(c.hosts) == 0
	current := map[spec.Address]bool{}
	for _, h := range c.env.Hosts.List(st) {
		current[h.Address] = true
		if old := c.hosts[h.Address]; old != nil {
			if reflect.DeepEqual(c.env.Hosts.Target(old.spec), c.env.Hosts.Target(h)) {
				old.spec = h
				continue
			}
			old.stopEvents() // Its connection parameters have changed.
			c.schedule.remove(old)
			c.forgetObservation(h.Address)
		}
		ctx, stop := context.WithCancel(ctx)
		c.hosts[h.Address] = &watchedHost{spec: h, fullDue: now, stopEvents: stop}
		c.schedule.set(c.hosts[h.Address], now)
		c.workers.Go(func() { c.listenForEvents(ctx, h) })
	}
	for address, h := range c.hosts {
		if !current[address] {
			h.stopEvents()
			c.schedule.remove(h)
			delete(c.hosts, address)
			c.forgetObservation(address)
			c.ledger.forget(address)
		}
	}
	if first {
		c.env.Log.Debug("keeping the fleet", "hosts", len(c.hosts), "interval", c.opts.Interval.String())
	}
}

// forgetObservation drops the observation of a host that was replaced or removed.
func (c *driftController) forgetObservation(address spec.Address) {
	if c.seen == nil || c.seen.Hosts[address] == nil {
		return
	}
	next := *c.seen
	next.Hosts = maps.Clone(next.Hosts)
	delete(next.Hosts, address)
	c.seen = &next
}

// observeSoon brings a host's next observation forward.
func (c *driftController) observeSoon(address spec.Address) {
	h := c.hosts[address]
	if h == nil {
		return
	}
	if h.observing {
		h.dirty = true
		return
	}
	if soon := time.Now().Add(c.opts.Debounce); h.due.After(soon) {
		c.schedule.set(h, soon)
	}
}

// startObservations starts the observations that are due, most overdue first, up to Options.Parallel at once.
func (c *driftController) startObservations(ctx context.Context) {
	now := time.Now()
	for c.observing < c.opts.Parallel {
		h := c.schedule.take(now)
		if h == nil {
			return
		}
		address := h.spec.Address
		h.observing = true
		c.observing++
		request, asked := c.newRequest(h, now)
		before := c.env.Record.State()
		files := c.disks.st
		c.workers.Go(func() {
			begun := time.Now()
			seen, err := request.Observe(ctx, begun.UTC())
			result := observation{
				address: address, host: h, sharedPools: asked, before: before, filesBasis: files,
				part: observe.Partial{Observed: seen, Brief: request.Brief}, took: time.Since(begun), err: err,
			}
			select {
			case c.observations <- result:
			case <-ctx.Done():
			}
		})
	}
}

// intervalsPerFullRound is how many intervals pass until a definition without any sign of a change is read again.
const intervalsPerFullRound = 30

// intervalsPerNetworkedScan is how many intervals pass between the scans of a networked pool, which open every disk.
const intervalsPerNetworkedScan = 10

// newRequest returns the request for observing one host, which is brief unless a full observation is due. It also
// returns the shared pools that the request lists: each is listed by only one host per interval.
func (c *driftController) newRequest(h *watchedHost, now time.Time) (request observe.Observer, asked []string) {
	brief := h.fullDue.After(now)
	st := c.env.Record.State()
	request = c.template.get(c.env.Observer, st)
	request.Hosts, request.Brief, request.Adoptions = []*spec.Host{h.spec}, brief, request.Adoptions.In(st)
	request.Background, request.FullRound = true, intervalsPerFullRound*c.opts.Interval
	request.Disks = c.disks.lookup(st)
	if !brief {
		request.CPUs = c.disks.cpus()
	}
	for _, p := range request.Pools {
		if p.Shared && !brief && time.Since(c.sharedListedAt[p.Path]) >= c.opts.Interval {
			asked = append(asked, p.Path)
			c.sharedListedAt[p.Path] = time.Now()
		}
	}
	request.ShouldListShared = func(path string) bool { return slices.Contains(asked, path) }
	return request, asked
}

// acceptObservation queues a finished observation for merging, and schedules the host's next one.
func (c *driftController) acceptObservation(obs observation) {
	c.observing--
	h := c.hosts[obs.address]
	if h != obs.host || obs.err != nil { // The host was replaced meanwhile, or the observation was cancelled.
		c.releaseSharedPools(obs.sharedPools)
		return
	}
	now := time.Now()
	h.observing = false
	h.due = now.Add(jitter(c.opts.Interval))
	if !h.seen { // Spread the hosts over the interval from now on.
		h.due = now.Add(c.opts.Interval/2 + rand.N(c.opts.Interval/2+1))
	}
	if mutant.LoseEvent {
		h.due = now.AddDate(1, 0, 0)
	}
	if !obs.part.Brief {
		h.fullDue, h.filesBasis = h.due, obs.filesBasis
		for _, path := range obs.part.Observed.Listed {
			c.sharedBasis[path] = obs.filesBasis
		}
		for path := range obs.part.Observed.Gone {
			c.sharedBasis[path] = obs.filesBasis
			c.sharedListedAt[path] = now.Add((intervalsPerNetworkedScan - 1) * c.opts.Interval)
		}
	} else if h.fullDue.Before(h.due) {
		h.due = h.fullDue
	}
	if h.dirty {
		h.dirty = false
		h.due = now.Add(c.opts.Debounce)
	}
	seen := obs.part.Observed.Hosts[obs.address]
	for i := range seen.Domains { // No event tells that a QEMU hangs, or that it answers again.
		if again := now.Add(observed.HangsAfter); seen.Domains[i].Unanswered > 0 && h.due.After(again) {
			h.due = again
		}
	}
	c.opts.Meter.HostObserved(obs.took, seen.Reachable)
	c.updateReachability(h, seen)
	h.slow = seen.IsSlow()
	c.schedule.set(h, h.due)
	c.unmerged = append(c.unmerged, obs)
	if c.mergeAt.IsZero() {
		c.mergeAt = now.Add(max(mergeAfter, time.Duration(len(c.hosts))*mergePerHost))
	}
	c.releaseSharedPools(slices.DeleteFunc(obs.sharedPools, func(path string) bool {
		return obs.part.Observed.SharedPools[path] != nil
	}))
}

// releaseSharedPools lets another observation list the shared pools that one has failed to list.
func (c *driftController) releaseSharedPools(paths []string) {
	for _, path := range paths {
		delete(c.sharedListedAt, path)
	}
}

// maxFlaps limits how often the waiting time for a flapping host doubles.
const maxFlaps = 5

// updateReachability notes whether a host answered. A host that comes back gets no repairs for a while, and for twice
// as long each time that it comes back within an hour of the last.
func (c *driftController) updateReachability(h *watchedHost, seen *observed.Host) {
	now := time.Now()
	switch {
	case seen.Reachable && h.seen && !h.reachable:
		if now.Sub(h.backAt) > time.Hour {
			h.flaps = 0
		}
		h.backAt, h.steadyAt = now, now.Add(c.opts.Steady<<h.flaps)
		h.flaps = min(h.flaps+1, maxFlaps)
		h.fullDue = now // A host that was away gets a full observation.
		h.due = now.Add(c.opts.Debounce)
		c.needsRound = true
	case !seen.Reachable && (!h.seen || h.reachable):
		c.needsRound = true
	}
	h.seen, h.reachable = true, seen.Reachable
}

// mergeObservations merges the collected observations when that is due, and compares them with the record.
func (c *driftController) mergeObservations() {
	if c.mergeAt.IsZero() || time.Now().Before(c.mergeAt) {
		return
	}
	fresh := slices.DeleteFunc(c.unmerged, func(obs observation) bool { return c.hosts[obs.address] != obs.host })
	c.unmerged, c.mergeAt = nil, time.Time{}
	c.ready = c.ready || c.hasObservedAll()
	parts := make([]observe.Partial, len(fresh))
	for i := range fresh {
		parts[i] = fresh[i].part
	}
	c.env.Observer.Merge(parts...)
	c.seen = observe.Merge(c.seen, parts...)
	c.detectDrift(fresh)
}
