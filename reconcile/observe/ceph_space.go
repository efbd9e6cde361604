package observe

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
)

const (
	cephTimeout  = 10 * time.Second
	cephRecent   = 5 * time.Second  // an answer serves further commands for so long
	cephInterval = 30 * time.Second // and observations in the background for so long
	cephLifetime = 5 * time.Minute  // it outlasts failures for so long, and no command waits for another failure
)

// MeasureFunc asks Ceph itself for the space of the pool with a path.
type MeasureFunc func(ctx context.Context, pool string) (observed.Space, error)

// CephMeter shares such answers between observations. It is safe for concurrent use.
type CephMeter struct {
	mu    sync.Mutex
	pools map[string]cephReading
}

type cephReading struct {
	space           observed.Space
	asked, answered time.Time
}

// read returns the space of a pool, or false if that is unknown. It asks again if the last question is older than
// maxAge, or than retryAge if that has had no answer.
func (m *CephMeter) read(
	ctx context.Context, measure MeasureFunc, pool string, maxAge, retryAge time.Duration,
) (observed.Space, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.pools[pool]
	if r.answered.Before(r.asked) {
		maxAge = retryAge
	}
	if time.Since(r.asked) >= maxAge {
		r.asked = time.Now()
		if m.pools == nil {
			m.pools = map[string]cephReading{}
		}
		m.pools[pool] = r
		m.mu.Unlock()
		limited, cancel := context.WithTimeout(ctx, cephTimeout)
		space, err := measure(limited, pool)
		cancel()
		m.mu.Lock()
		if err == nil {
			r.space, r.answered = space, time.Now()
			m.pools[pool] = r
		}
	}
	return r.space, time.Since(r.answered) < cephLifetime
}

// readCephSpace returns observed.Fleet.CephSpace, or nil if no host of this observation can use a Ceph pool.
func (ob Observer) readCephSpace(ctx context.Context, visits []*visit) map[string]observed.Space {
	if ob.Ceph == nil || !slices.ContainsFunc(visits, func(v *visit) bool {
		return slices.ContainsFunc(v.pools, func(s observedPool) bool { return s.pool.Ceph != nil && s.doubt == "" })
	}) {
		return nil
	}
	maxAge, retryAge := max(cephRecent, ob.FactsAge), cephLifetime
	if ob.Background {
		maxAge, retryAge = cephInterval, cephInterval
	}
	all := map[string]observed.Space{}
	for _, p := range ob.Pools {
		if p.Ceph == nil {
			continue
		}
		if space, known := ob.Ceph.read(ctx, ob.MeasureCeph, p.Path, maxAge, retryAge); known {
			all[p.Path] = space
		}
	}
	return all
}
