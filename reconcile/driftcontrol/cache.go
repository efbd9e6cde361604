package driftcontrol

import (
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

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

func (r *diskCache) lookup(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	if r.files == nil || r.st.LastEvent != st.LastEvent && time.Since(r.at) > maxCacheAge {
		r.st, r.at, r.files, r.cpus = st, time.Now(), observe.RecordedDisks(st), sync.OnceValue(func() []string {
			return observe.RecordedCPUs(st)
		})
	}
	return r.files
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

// requestTemplate caches the part that observation requests have in common. Building it walks all hosts of the record,
// so without the cache the cost of observing one host would grow with the fleet.
type requestTemplate struct {
	request observe.Observer
	desired *state.Desired
	expires time.Time
}

// templatePerHost is a template's lifetime per host. That makes half a second for 10,000 hosts, which is no longer than
// an observation may take to reach its host.
const templatePerHost = 50 * time.Microsecond

func (t *requestTemplate) get(hosts Observer, st state.State) observe.Observer {
	if now := time.Now(); t.desired != st.Desired || !now.Before(t.expires) {
		*t = requestTemplate{
			hosts.NewRequest(st), st.Desired, now.Add(time.Duration(st.Hosts.Len()) * templatePerHost),
		}
	}
	t.request.Last = hosts.Last()
	return t.request
}
