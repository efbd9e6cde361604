package site

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

const (
	pollInterval = 3 * time.Second
	// calmTime is how long nothing must change before hosts that are still up count as having kept their power.
	calmTime = 10 * time.Minute
)

// Run continues the shutdown of an earlier leader, ends the hold when power has returned, and ends the outage when all
// is back. It returns when ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	var last census
	for ctx.Err() == nil {
		changes := m.env.Changes()
		var err error
		switch st := m.state(); {
		case st.Site == nil, st.Site.Stage == state.SiteDown && st.Site.StayOff:
			select {
			case <-changes:
			case <-ctx.Done():
			}
		case !st.Site.Holds():
			_, err = m.NoteReturns(ctx)
		case m.requests.Load() == 0:
			err = m.advanceHold(ctx, st, &last)
		}
		if err != nil && ctx.Err() == nil && commit.RefusalOf(err) == nil {
			m.env.Log.Warn("can't record the state of the site", "error", err)
		}
		_ = loop.Sleep(ctx, pollInterval) // The loop condition checks ctx.
	}
	return ctx.Err()
}

// census counts the marked hosts that answer.
type census struct {
	version           uint64 // of the site
	rebooted, stillUp int
	since             time.Time // when the other fields last changed
}

// advanceHold takes the next step of a hold for which there is evidence. A new request makes its commands stale.
func (m *Manager) advanceHold(ctx context.Context, st state.State, last *census) error {
	marked := slices.DeleteFunc(hostsOf(st), func(a spec.Address) bool {
		hasLeft := st.Desired != nil && st.Desired.Index.Hosts[a] == nil // It is only claimed for its trash.
		return hasLeft || !slices.Contains(st.Site.Marked, reach.HostName(st, a))
	})
	asking := ctx
	if st.Site.Stage == state.SiteStopping && time.Now().Before(st.Site.Deadline) {
		var cancel context.CancelFunc // A silent host must not use up the guests' time.
		asking, cancel = context.WithTimeout(ctx, pollInterval)
		defer cancel()
	}
	now := census{version: st.Site.Version, since: last.since}
	for _, hasMark := range askAll(asking, m, marked, hypervisor.Host.IsBootMarked) {
		if hasMark {
			now.stillUp++
		} else {
			now.rebooted++
		}
	}
	if now != *last {
		now.since = time.Now()
	}
	*last = now
	c := &state.SetSite{Version: st.Site.Version}
	isOver := now.rebooted > 0 && now.stillUp == 0
	if len(marked) > 0 && time.Now().After(st.Site.Deadline) { // New marks would erase the evidence of an outage.
		isOver = now.rebooted > 0 || now.stillUp == 0
	}
	switch {
	case st.Site.Stage == state.SiteStopping && !isOver:
		return m.stopGuests(ctx)
	case st.Site.Stage == state.SiteStopping:
		down := *st.Site
		down.Stage, down.Deadline, down.Guests = state.SiteDown, time.Time{}, nil
		c.Site, c.Message = &down, "the hosts went down before the shutdown of the site had ended"
	case now.rebooted == 0, 2*now.rebooted < len(marked), now.stillUp > 0 && time.Since(now.since) < calmTime:
		return nil
	default:
		c.Site = newStart(st, time.Time{}, commit.ByController)
		c.Message = fmt.Sprintf("the site starts, because %d of %d hosts have rebooted", now.rebooted, len(marked))
	}
	return commit.One(ctx, m.env.Record, state.Command{SetSite: c})
}

// NoteReturns strikes the hosts that answer and the guests that run off the site's lists, and ends the outage once
// those are empty. It returns the guests that don't run yet.
func (m *Manager) NoteReturns(ctx context.Context) (off []*state.Instance, err error) {
	st := m.state()
	if st.Site == nil || st.Site.Holds() {
		return nil, nil
	}
	awaited, concerned := map[string]*state.Instance{}, map[spec.Address]bool{}
	for _, in := range st.Instances.All() {
		if st.Site.Restarts(in.UUID) && drift.ShouldBeOn(st, in) {
			awaited[in.UUID], concerned[in.Host] = in, true
		}
	}
	isLate := func(a spec.Address) bool { return st.Site.Awaits(reach.HostName(st, a), time.Now()) }
	hosts := slices.DeleteFunc(hostsOf(st), func(a spec.Address) bool { return !concerned[a] && !isLate(a) })
	answers, active := askAll(ctx, m, hosts, hypervisor.Host.ListDomains), map[string]bool{}
	next := *st.Site
	next.Late, next.Guests = nil, nil
	for _, a := range hosts {
		domains, answered := answers[a]
		if answered && st.Site.StayOff {
			answered = m.switchAutostartOn(ctx, a, domains)
		}
		if !answered && isLate(a) {
			next.Late = append(next.Late, reach.HostName(st, a))
		}
		for _, d := range domains {
			active[d.UUID] = active[d.UUID] || d.Power.Active()
		}
	}
	c := &state.SetSite{Site: &next, Version: next.Version}
	for _, uuid := range st.Site.Guests {
		switch in := awaited[uuid]; {
		case in != nil && !active[uuid]:
			off = append(off, in)
		case in == nil || time.Now().After(next.Deadline): // After a shutdown that was called off, it may yet go off.
			c.Started = append(c.Started, uuid)
		}
	}
	if len(next.Late) == 0 && len(c.Started) == len(st.Site.Guests) {
		c.Site, c.Started, c.Message = nil, nil, "the outage of the site has ended"
	} else if len(c.Started) == 0 && len(next.Late) == len(st.Site.Late) {
		return off, nil
	}
	c.Started = c.Started[:min(len(c.Started), maxBatch)]
	if err = commit.One(ctx, m.env.Record, state.Command{SetSite: c}); commit.RefusalOf(err) != nil {
		err = nil // Another call has noted the same, or the site is shut down again.
	}
	return off, err
}
