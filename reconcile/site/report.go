package site

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

func newProblem(a spec.Address, outcome, format string, args ...any) state.SiteProblem {
	detail := phrase.Truncate(fmt.Sprintf(format, args...), maxDetail)
	return state.SiteProblem{Address: a, Outcome: outcome, Detail: detail}
}

// gravest returns as many problems as the record keeps, the gravest first.
func gravest(lists ...[]state.SiteProblem) []state.SiteProblem {
	order := []string{
		state.SiteUnreached, state.SiteRunning, state.SiteServer, state.SiteAutostart,
		state.SiteForced, state.SiteForeign,
	}
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b state.SiteProblem) int {
		return cmp.Or(slices.Index(order, a.Outcome)-slices.Index(order, b.Outcome), cmp.Compare(a.Address, b.Address))
	})
	all = slices.Compact(all)
	return all[:min(len(all), maxProblems)]
}

// edit commits a change, unless the shutdown was called off.
func (s *shutdown) edit(ctx context.Context, change func(*state.SetSite)) error {
	return s.update(ctx, func(c *state.SetSite) error {
		if c.Site.Stage != state.SiteStopping {
			return errCalledOff
		}
		change(c)
		return nil
	})
}

// recordProgress commits what the next leader can't read from the hosts.
func (s *shutdown) recordProgress(ctx context.Context, was *state.Site, v view) error {
	var ran []string
	active := map[*guestCopy]bool{}
	for _, c := range v.active {
		active[c] = true
		if !was.Restarts(c.in.UUID) {
			ran = append(ran, c.in.UUID)
		}
	}
	for batch := range slices.Chunk(ran, maxBatch) {
		if err := s.edit(ctx, func(c *state.SetSite) { c.Stopped = batch }); err != nil {
			return err
		}
	}
	var forced []state.SiteProblem
	for _, c := range s.copies {
		if c.forced != "" && !c.isReported && !active[c] {
			c.isReported = true
			forced = append(forced, newProblem(c.in.Address, state.SiteForced, "%s, so its power was cut", c.forced))
		}
	}
	if len(forced)+len(v.marked) == 0 {
		return nil
	}
	return s.edit(ctx, func(c *state.SetSite) {
		c.Site.Marked, c.Site.Problems = slices.Concat(c.Site.Marked, v.marked), gravest(c.Site.Problems, forced)
	})
}

// finish records the outcome, and only then shuts down the guests without which nothing can be recorded.
func (s *shutdown) finish(ctx context.Context, st state.State, v view) error {
	var last []*guestCopy
	for _, c := range v.active {
		p := newProblem(c.in.Address, state.SiteRunning, "it was not seen to go off on %s", c.host.name)
		if c.isServer && s.endsCluster && !c.host.last.Load().isSilent() {
			last, p = append(last, c), newProblem(c.in.Address, state.SiteServer,
				"it is asked to shut down last; no leader is left to see it go off or to start it, "+
					"so after the outage run `virsh -c qemu:///system start %s` on %s",
				advise.Quote(c.domain.Name), c.host.name)
		}
		v.problems = append(v.problems, p)
	}
	err := s.edit(ctx, func(c *state.SetSite) {
		c.Site.Stage, c.Site.Since, c.Site.Deadline = state.SiteDown, time.Now().UTC(), time.Time{}
		c.Site.Problems, c.Message = gravest(c.Site.Problems, v.problems), "the site is shut down"
		for _, p := range c.Site.Problems {
			c.Message += fmt.Sprintf("; %s: %s", p.Address, p.Outcome)
		}
		c.Message = phrase.Truncate(c.Message, 4*maxDetail)
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pressInterval)
	defer cancel()
	var pressing sync.WaitGroup
	for _, c := range last {
		pressing.Go(s.preparePress(ctx, st, c))
	}
	pressing.Wait()
	return nil
}
