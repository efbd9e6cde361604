// Package site shuts all guests down before a loss of power, and notices when the hosts are back. It takes the record
// through the stages of [state.Site]. Begin at [Manager.Shutdown] and [Manager.Run].
//
// A shutdown is no operation, because it must reach guests that are busy, locked or frozen, and all at once. It changes
// no definition and no file, only the autostart of guests that are to stay off. To the rest of the controller it looks
// like guests that went off by themselves. Starts are ordinary operations, which the planner derives from Site.Guests.
//
// Scenarios are tested in package reconcile and in the lab.
package site

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// Env holds the dependencies of a Manager.
type Env struct {
	*reach.Fleet
	Changes func() <-chan struct{}
	Servers func(context.Context) plan.Servers
	// Abort aborts a running operation, and ParkedCause says why one waits without a worker.
	Abort       func(id string) bool
	ParkedCause func(id string) error
	// FreezeStrays looks for the guests of a host that run on hidden files. That can't be seen once they are off.
	FreezeStrays func(context.Context, spec.Address) error
}

// Manager is safe for concurrent use.
type Manager struct {
	env      Env
	stopping chan struct{} // held while guests are shut down
	requests atomic.Int32  // calls of Shutdown in progress
}

// New returns a Manager. It starts nothing.
func New(env Env) *Manager { return &Manager{env: env, stopping: make(chan struct{}, 1)} }

func (m *Manager) state() state.State { return m.env.Record.State() }

var errCalledOff = &state.Refusal{Code: state.WrongPhase, Message: "the site was started meanwhile"}

// maxBatch is how many UUIDs go into one entry of the log.
const maxBatch = 4000

// update commits an edit of the site, and repeats the edit if another one came first.
func (m *Manager) update(ctx context.Context, edit func(*state.SetSite) error) error {
	for {
		var site state.Site
		if was := m.state().Site; was != nil {
			site = *was
		}
		site.Guests = nil
		c := &state.SetSite{Site: &site, Version: site.Version}
		if err := edit(c); err != nil {
			return err
		}
		err := commit.One(ctx, m.env.Record, state.Command{SetSite: c})
		if refusal := commit.RefusalOf(err); refusal == nil || refusal.Code != state.Stale {
			return err
		}
	}
}

// Shutdown holds the site and shuts its guests down. A call during a shutdown joins it, and can only shorten it.
func (m *Manager) Shutdown(ctx context.Context, req planner.SiteShutdown) (planner.SiteResult, error) {
	m.requests.Add(1)
	defer m.requests.Add(-1)
	now := time.Now().UTC()
	err := m.update(ctx, func(c *state.SetSite) error {
		s, deadline := c.Site, now.Add(req.Within)
		if s.Stage != state.SiteStopping && s.Stage != state.SiteDown {
			*s = state.Site{Since: now}
		}
		if s.Deadline.Before(now) || deadline.Before(s.Deadline) {
			s.Deadline = deadline
		}
		s.Stage, s.By, s.StayOff = state.SiteStopping, req.By, s.StayOff || req.StayOff
		s.Problems = slices.DeleteFunc(slices.Clone(s.Problems), func(p state.SiteProblem) bool {
			return p.Outcome != state.SiteForced // The others are found anew.
		})
		c.Message = fmt.Sprintf("the site shuts down within %s", s.Deadline.Sub(now).Round(time.Second))
		return nil
	})
	if err == nil {
		err = m.stopGuests(ctx)
	}
	if err != nil {
		return planner.SiteResult{}, err
	}
	s := m.state().Site
	if !s.Holds() {
		return planner.SiteResult{}, errCalledOff
	}
	return planner.SiteResult{Guests: len(s.Guests), Problems: s.Problems}, nil
}

// Release ends the hold, if there is one.
func (m *Manager) Release(ctx context.Context, by string) error {
	if !m.state().Site.Holds() {
		return nil
	}
	return m.update(ctx, func(c *state.SetSite) error {
		c.Message, c.Site = "the site starts", newStart(m.state(), c.Site.Deadline, by)
		return nil
	})
}

// newStart returns the stage after a hold. Every host is late until it is seen to answer.
func newStart(st state.State, deadline time.Time, by string) *state.Site {
	s := &state.Site{Stage: state.SiteStarting, Since: time.Now().UTC(), By: by, Deadline: deadline}
	s.StayOff = st.Site.KeepsOff()
	for _, a := range hostsOf(st) {
		s.Late = append(s.Late, reach.HostName(st, a))
	}
	return s
}

// hostsOf returns the hosts on which guests of this fleet may run.
func hostsOf(st state.State) (all []spec.Address) {
	for _, h := range st.Hosts.All() {
		if h.Claimed && !h.Gone && st.HostMode(h.Address) != spec.ModeFenced {
			all = append(all, h.Address)
		}
	}
	return all
}
