// Package usage samples what guests really use, with one call per host, and keeps the last hours in memory: a fixed
// amount for each instance and host of the record. Begin at Sampler.Run. No plan depends on it.
package usage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// window is the pause between the two readings of Measure.
const window = time.Second

// Reader reads the guests of a host within a time limit of its own.
type Reader func(context.Context, spec.Address) (map[string]hypervisor.Use, error)

// Sampler holds the usage of a fleet. It is safe for concurrent use.
type Sampler struct {
	state func() state.State
	read  Reader

	mu     sync.Mutex
	hosts  map[spec.Address]*host
	guests map[string]*series // by UUID, which survives renames and migrations
}

type host struct {
	*series
	meters  map[string]*meter // of the domains in the last reading; nil if that failed
	reading bool
}

// Sample is the latest usage of an instance, or of all guests of a host.
type Sample struct {
	Address spec.Address
	At      time.Time
	Now     Figures
	Total   Figures // of the counted figures since sampling began, through restarts and migrations
}

type series struct {
	Sample
	host         spec.Address // of an instance, according to the record
	fine, coarse ring
}

func newSeries(address spec.Address) *series {
	return &series{
		Sample: Sample{Address: address, Total: unknown()},
		fine:   newRing(time.Minute, time.Hour), coarse: newRing(5*time.Minute, 6*time.Hour),
	}
}

func (s *series) add(now, grown Figures, at time.Time) {
	s.At, s.Now = at, now
	s.Total.add(grown)
	s.fine.add(now, at)
	s.coarse.add(now, at)
}

// New returns a sampler that knows nothing until Run or Measure is called.
func New(record func() state.State, read Reader) *Sampler {
	return &Sampler{state: record, read: read, hosts: map[spec.Address]*host{}}
}

// Run reads each host once in an interval until ctx ends. A slow host misses turns, and delays no other.
func (s *Sampler) Run(ctx context.Context, interval time.Duration) {
	var readings sync.WaitGroup
	defer readings.Wait()
	for turns := time.Tick(interval); ctx.Err() == nil; {
		for _, h := range s.beginRound() {
			readings.Go(func() { s.sample(ctx, h) })
		}
		select {
		case <-turns:
		case <-ctx.Done():
		}
	}
}

// Measure reads each host that has guests twice, for a caller without Run.
func (s *Sampler) Measure(ctx context.Context) {
	var readings sync.WaitGroup
	defer readings.Wait()
	for _, h := range s.beginRound() {
		readings.Go(func() {
			if s.sample(ctx, h) == 0 {
				return
			}
			if loop.Sleep(ctx, window) == nil {
				s.sample(ctx, h)
			}
		})
	}
}

// beginRound follows the record, forgets what has left it, and returns the hosts to read.
func (s *Sampler) beginRound() (due []*host) {
	st := s.state()
	s.mu.Lock()
	defer s.mu.Unlock()
	guests := make(map[string]*series, st.Instances.Len())
	for _, in := range st.Instances.All() {
		g := s.guests[in.UUID]
		if g == nil {
			g = newSeries(in.Address)
		}
		g.Address, g.host, guests[in.UUID] = in.Address, in.Host, g
	}
	s.guests = guests
	blocks, listed := st.Whole().Hosts, map[spec.Address]bool{}
	for i := range blocks {
		a := blocks[i].Address
		listed[a] = true
		if s.hosts[a] == nil {
			s.hosts[a] = &host{series: newSeries(a)}
		}
		if h := s.hosts[a]; st.ModeOf(&blocks[i]) == spec.ModeFenced {
			h.meters = nil
		} else if !h.reading {
			h.reading, due = true, append(due, h)
		}
	}
	maps.DeleteFunc(s.hosts, func(a spec.Address, _ *host) bool { return !listed[a] })
	return due
}

// sample reads a host, and returns how many guests it has.
func (s *Sampler) sample(ctx context.Context, h *host) int {
	all, err := s.read(ctx, h.Address)
	if !errors.Is(err, hypervisor.ErrUnreachable) { // A silent host needs attention already.
		task.Report(ctx, err)
	}
	at := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	before := h.meters
	h.reading, h.meters = false, nil
	if err != nil { // It may be rebooting, and will then number its runs anew.
		return 0
	}
	h.meters = make(map[string]*meter, len(all))
	sum, sumGrown := unknown(), Figures{}
	if len(all) == 0 {
		sum = Figures{}
	}
	for id, use := range all {
		m := before[id]
		if m == nil {
			m = &meter{}
		}
		h.meters[id] = m
		now, grown := m.update(use, at)
		sum.add(now)
		sumGrown.add(grown)
		if g := s.guests[id]; g != nil && g.host == h.Address { // During a migration two hosts have the domain.
			g.add(now, grown, at)
		}
	}
	sum[Memory] = math.NaN() // Not every guest reports it.
	h.add(sum, sumGrown, at)
	return len(all)
}

// Latest returns the samples of the hosts that answered their last reading, and of the instances that were in it.
func (s *Sampler) Latest() (hosts, instances []Sample) {
	st := s.state()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.hosts {
		if h.meters != nil {
			hosts = append(hosts, h.Sample)
		}
	}
	instances = make([]Sample, 0, len(s.guests))
	for _, in := range st.Instances.All() {
		g, h := s.guests[in.UUID], s.hosts[in.Host]
		if g != nil && h != nil && h.meters[in.UUID] != nil && g.At.Equal(h.At) {
			g.Address = in.Address
			instances = append(instances, g.Sample)
		}
	}
	return hosts, instances
}

// Current returns Latest for the API.
func (s *Sampler) Current() map[string]*wire.Usage {
	hosts, instances := s.Latest()
	all := make(map[string]*wire.Usage, len(hosts)+len(instances))
	for _, one := range append(instances, hosts...) {
		all[string(one.Address)] = new(one.Now.toWire(one.At))
	}
	return all
}

// History returns the usage of an instance or a host in the span that ends now.
func (s *Sampler) History(address spec.Address, span time.Duration) wire.UsageHistory {
	in, isInstance := s.state().Instances.Get(string(address))
	s.mu.Lock()
	defer s.mu.Unlock()
	found := newSeries(address)
	if h := s.hosts[address]; h != nil {
		found = h.series
	} else if isInstance {
		found = cmp.Or(s.guests[in.UUID], found)
	}
	if span <= time.Hour {
		return found.fine.history(span, time.Now())
	}
	return found.coarse.history(span, time.Now())
}
