package fencing

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// watch is the loop's knowledge of one host.
type watch struct {
	pinging, asking, sampling, checking, stepping task

	// Only stepping uses these.
	stage    state.FenceStage // at the last step
	since    time.Time        // when stage was first seen
	due      time.Time        // when to repeat the costly part of the stage
	attempts int              // that have failed in a row

	mu sync.Mutex
	signs
}

// signs is what was heard of a host.
type signs struct {
	answered time.Time // when its libvirt last answered the leader, or when the watch began
	heard    time.Time // likewise for any sign of life
	excused  time.Time // when it was last drained; the patience begins anew when that ends
	// alive is when the question for that sign was asked, or zero. An answer may arrive after the host has died.
	alive time.Time
	sign  string
	claim string // see checkClaim
	views views  // the last, unless the host has answered since

	lease   hypervisor.LeaseProbe // likewise
	renewed time.Time             // when lease.Renewal last changed
	checked time.Time             // when the devices were read; zero if the host may have booted since
	boot    string                // the host's recorded boot at that time
	// confirmed is the Since of the stage fenced, once this leader has looked for signs against it.
	confirmed time.Time
}

func newWatch() *watch { return &watch{signs: signs{answered: time.Now(), heard: time.Now()}} }

func (w *watch) get() signs {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.signs
}

func (w *watch) update(change func(*signs)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.signs)
}

// isMissing reports whether an answer of the host's libvirt is overdue.
func (s signs) isMissing(policy spec.Fencing) bool {
	return time.Since(s.answered) > 2*intervalOf(policy)
}

func (s *signs) hear(asked time.Time, sign string) {
	s.heard = time.Now()
	if asked.After(s.alive) {
		s.alive, s.sign = asked, sign
	}
}

func (s *signs) hearLibvirt(asked time.Time) {
	s.hear(asked, "its libvirt answers")
	s.answered, s.views, s.lease, s.renewed = time.Now(), nil, hypervisor.LeaseProbe{}, time.Time{}
}

func (l *loop) listen(ctx context.Context, w *watch, h *spec.Host) {
	asked := time.Now()
	if claim, err := l.ping(ctx, h, l.policy().Patience/2); err == nil {
		w.update(func(s *signs) {
			s.hearLibvirt(asked)
			s.claim = checkClaim(l.state(), claim, l.epoch)
		})
	}
}

// gatherViews gives a login half of the patience, so that a slow host is heard and the views are there in time.
func (l *loop) gatherViews(ctx context.Context, w *watch, h *spec.Host) {
	asked := time.Now()
	all := l.askAll(ctx, h, l.policy().Patience/2)
	w.update(func(s *signs) {
		if !asked.Before(s.answered) {
			s.views = all
		}
		if all[self].Speaker == hypervisor.SpeakerLibvirt {
			s.hearLibvirt(asked)
			return
		}
		s.checked = (time.Time{})
		if all.signOfLife() != "" {
			s.hear(asked, all.signOfLife())
		}
	})
}

func (l *loop) sampleLease(ctx context.Context, w *watch, h *spec.Host) {
	st, asked := l.state(), time.Now()
	d, ok := leaseOf(st, h)
	if !ok || !isExpected(st, h) {
		return
	}
	probe, err := l.probeLease(ctx, h, d)
	w.update(func(s *signs) {
		switch {
		case asked.Before(s.answered):
		case err != nil:
			s.lease.Expired, s.lease.Evidence = false, err.Error()
		default:
			if probe.Renewal != s.lease.Renewal {
				s.renewed = time.Now()
			}
			s.lease = probe
		}
	})
}

// How often devices are read while their host is up.
const (
	checkInterval   = time.Hour
	recheckInterval = 5 * time.Minute // if one has a problem
)

// checkDevices reads a host's devices if that is due, and records the results that have changed.
func (l *loop) checkDevices(ctx context.Context, w *watch, h *spec.Host) {
	st, last := l.state(), w.get()
	devices, age, boot := st.FenceDevices(h), time.Since(last.checked), ""
	if recorded, ok := st.Hosts.Get(string(h.Address)); ok {
		boot = recorded.Boot
	}
	if !slices.ContainsFunc(devices, func(d state.FenceDevice) bool {
		return d.Since.IsZero() || age >= checkInterval || d.Problem != "" && age >= recheckInterval ||
			d.IsLease() && boot != last.boot // Each boot has a new lease, however short the silence was.
	}) {
		return
	}
	err := holding(ctx, l.checks, func() error {
		for _, d := range devices {
			check, ok := l.Check(ctx, h, st.Whole().Fencing.Leases, d)
			if !ok || l.state().FencingOf(h).Stage != state.HostUp {
				return nil
			}
			if check != d.FenceCheck {
				note := &state.NoteFenceChecks{Host: h.Address, URI: h.URI, Checks: []state.FenceCheck{check}}
				if err := commit.One(ctx, l.env.Record, state.Command{NoteFenceChecks: note}); err != nil {
					return err
				}
			}
		}
		w.update(func(s *signs) { s.checked, s.boot = time.Now(), boot })
		return nil
	})
	if err != nil && ctx.Err() == nil {
		l.env.Log.Warn("can't record the check of a fence device", "host", h.Name, "error", err)
	}
}
