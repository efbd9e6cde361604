package observe

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// asideTimeout bounds a question whose answer an observation can do without.
const asideTimeout = 10 * time.Second

// readTaps notes the NICs of our guests that lead nowhere. domains is parallel to those of the observation. A brief
// observation, and one that gets no answer, keep what the last one has found about the taps that still exist.
func (ob Observer) readTaps(ctx context.Context, v *visit, domains []hypervisor.Domain) {
	var taps []hypervisor.Tap
	for i := range domains {
		for _, tap := range domains[i].Taps {
			mayBeLoose := tap.Bridge != "" || v.seen.Devices != nil && !slices.Contains(v.seen.Devices, tap.Device)
			if mayBeLoose && !ob.isForeign(&domains[i]) {
				taps = append(taps, tap)
			}
		}
	}
	checker, can := hypervisor.As[hypervisor.TapChecker](v.conn)
	if !can || len(taps) == 0 {
		return
	}
	loose := v.lastLooseTaps()
	if !ob.Brief && !v.seen.Gaps.NoStorage {
		ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(v.conn, asideTimeout))
		defer cancel()
		if found, err := checker.FindLooseTaps(ctx, taps); err == nil {
			loose = found
		}
	}
	for i := range domains {
		for _, tap := range domains[i].Taps {
			if d := &v.seen.Domains[i]; slices.Contains(loose, tap) {
				d.Unplugged = append(d.Unplugged, observed.Tap(tap))
			}
		}
	}
}

func (v *visit) lastLooseTaps() (loose []hypervisor.Tap) {
	for i := 0; v.before != nil && i < len(v.before.Domains); i++ {
		for _, tap := range v.before.Domains[i].Unplugged {
			loose = append(loose, hypervisor.Tap(tap))
		}
	}
	return loose
}
