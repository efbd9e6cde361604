package fencing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// absence is a time in which many hosts were not heard: during a storm, or before this leader's term. If they have lost
// their power, those that are still silent afterwards are probably booting.
type absence struct {
	since time.Time
	hosts map[string]time.Time // by URI, with its last sign of life
	// presumed is the verdict if the hosts that are back have no guests to go by.
	presumed bool
}

// maxWitnesses limits the hosts whose guests are read to judge an absence.
const maxWitnesses = 16

// followAbsence collects the hosts that are missing during a storm. Once the storm is over, and each host has either
// answered or is overdue, it has the absence judged.
func (l *loop) followAbsence(ctx context.Context, st state.State, hosts []*spec.Host, isStorm bool) {
	if l.absence == nil && isStorm {
		l.absence = &absence{since: time.Now(), hosts: map[string]time.Time{}, presumed: true}
	}
	a, policy := l.absence, l.policy()
	if a == nil {
		return
	}
	var back, late []*spec.Host
	isFirst, isOpen := len(a.hosts) == 0 && !isStorm, isStorm
	for _, h := range hosts {
		s := l.watches[h.URI].get()
		if isFirst || isStorm && s.isMissing(policy) {
			a.hosts[h.URI] = s.alive
		}
		switch last, wasAbsent := a.hosts[h.URI]; {
		case !wasAbsent || !isExpected(st, h):
		case s.isMissing(policy):
			late = append(late, h)
		case s.alive.After(last):
			back = append(back, h)
		default:
			isOpen = true
		}
	}
	if isOpen {
		return
	}
	l.absence = nil
	if len(late) > 0 && len(back) > 0 {
		l.tasks.Go(func() {
			if l.hasLostPower(ctx, a, back) {
				l.awaitBoots(ctx, late)
			}
		})
	}
}

// hasLostPower judges by the hosts that are back: one has kept its power if a guest runs there that nobody has started.
func (l *loop) hasLostPower(ctx context.Context, a *absence, back []*spec.Host) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*intervalOf(l.policy()))
	defer cancel()
	back = slices.DeleteFunc(back, func(h *spec.Host) bool { return len(l.state().Residents(h.Address)) == 0 })
	var (
		reading sync.WaitGroup
		votes   atomic.Int32
	)
	for _, h := range back[:min(len(back), maxWitnesses)] {
		reading.Go(func() {
			conn, err := l.env.Fleet.Connect(ctx, h)
			if err != nil {
				return
			}
			if domains, err := conn.ListDomains(ctx); err == nil {
				votes.Add(voteOnReboot(l.state(), h.Address, domains, a.since.Add(-l.policy().Patience)))
			}
		})
	}
	reading.Wait()
	return votes.Load() > 0 || votes.Load() == 0 && a.presumed
}

// voteOnReboot returns -1 if a guest of a host has run without a break, 1 if all have been off, and 0 if none tells.
func voteOnReboot(st state.State, host spec.Address, domains []hypervisor.Domain, since time.Time) (vote int32) {
	repaired := map[spec.Address]bool{}
	for _, op := range st.Operations.All() {
		if op.Action == state.StartUp && op.Approved.After(since) && drift.KindOf(op.Reason.Code) != drift.Unfinished {
			repaired[op.Instance] = true
		}
	}
	for _, a := range st.Residents(host) {
		in, ok := st.Instances.Get(string(a))
		at := slices.IndexFunc(domains, func(d hypervisor.Domain) bool { return ok && d.UUID == in.UUID })
		switch {
		case at < 0, domains[at].Autostart:
		case repaired[a]:
			vote = 1
		case domains[at].Power.Active():
			return -1
		case drift.ShouldBeOn(st, in) && st.Busy(a) == nil && drift.PolicyFor(st, drift.Stopped, a) == state.DriftMend:
			vote = 1
		}
	}
	return vote
}

// awaitBoots records that hosts are late after an outage, so that the next leader spares them too.
func (l *loop) awaitBoots(ctx context.Context, late []*spec.Host) {
	for {
		was, now := l.state().Site, time.Now().UTC()
		if was.Holds() || !slices.ContainsFunc(late, func(h *spec.Host) bool { return !was.Awaits(h.Name, now) }) {
			return
		}
		c := &state.SetSite{Site: &state.Site{Stage: state.SiteStarting, Since: now, By: commit.ByController}}
		if was != nil {
			c.Version = was.Version
		}
		for _, h := range late {
			c.Site.Late = append(c.Site.Late, h.Name)
		}
		c.Message = shorten(fmt.Sprintf("several hosts may have lost power together; these get %s to boot: %s",
			bootTime, strings.Join(c.Site.Late, ", ")))
		err := commit.One(ctx, l.env.Record, state.Command{SetSite: c})
		if refusal := commit.RefusalOf(err); refusal == nil || refusal.Code != state.Stale {
			return // After any other error this process no longer leads.
		}
	}
}
