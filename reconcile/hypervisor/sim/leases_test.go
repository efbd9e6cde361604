package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestGuestsDieBeforeTheirLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, ctx := New(Options{}), t.Context()
		a := open(t, w, "a")
		guest := defineGuest(t, a, sharedPool, "web").UUID
		must(t, a.StartDomain(ctx, guest))
		id, err := a.(hypervisor.Leases).CheckLease(ctx, "/leases")
		must(t, err)
		var last hypervisor.LeaseProbe
		for _, step := range []struct {
			do                     string
			wait                   time.Duration
			runs, renewed, expired bool
		}{
			{"cut a", LeaseExpiry, true, true, false},
			{"lease a cut", LeaseKill - 1, true, false, false},
			{"lease a back", LeaseExpiry, true, true, false},
			{"lease a cut", LeaseKill, false, false, false},
			{"up a", LeaseExpiry - LeaseKill, false, false, true},
			{"lease a back", 0, false, true, false},
			{"down a", LeaseExpiry, false, false, false}, // The new generation was never checked.
		} {
			must(t, w.Do(step.do))
			time.Sleep(step.wait)
			p, err := open(t, w, "b").(hypervisor.Leases).ProbeLease(ctx, "/leases", id)
			must(t, err)
			runs := len(w.HostTruth("a").Guests) > 0
			if runs != step.runs || p.Expired != step.expired || (p.Renewal != last.Renewal) != step.renewed {
				t.Errorf("%+v: runs %t, %+v after %+v", step, runs, p, last)
			}
			if last = p; p.Expired {
				want(t, "start without a lease", a.StartDomain(ctx, guest), hypervisor.ErrRefused)
			}
		}
		must(t, w.Do("watchdog b off"))
		_, err = open(t, w, "b").(hypervisor.Leases).CheckLease(ctx, "/leases")
		want(t, "check without a watchdog", err, hypervisor.ErrRefused)
	})
}
