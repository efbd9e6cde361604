package reconcile

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// withServers tells the plan of a roll where the servers run.
func (c *Controller) withServers(ctx context.Context, opts plan.Options) plan.Options {
	if opts.Roll != nil {
		roll := *opts.Roll
		roll.Servers, opts.Roll = c.Servers(ctx), &roll
	}
	return opts
}

// serversLostWith returns the servers that go down with a wave. One in a guest that moves away doesn't.
func (s *rollStep) serversLostWith(wave []*state.RollHost) (lost plan.Servers) {
	for _, h := range wave {
		for _, block := range s.st.HostsOf([]state.HostRef{h.Host}) {
			lost = append(lost, s.servers.On(block.Address)...)
		}
	}
	return lost.Where(func(server plan.Server) bool {
		in, isGuest := s.st.Instances.Get(string(server.Guest))
		return !isGuest || slices.Contains(s.roll.Stops, in.UUID)
	})
}

// keepsMajority reports whether the servers can do without a wave now. If not, the wave waits.
func (s *rollStep) keepsMajority(wave []*state.RollHost) bool {
	why := s.servers.ObjectToService(s.serversLostWith(wave))
	if why != "" {
		s.waits[wave[0].Host.Name] = "can't be serviced: " + why
	}
	return why == ""
}

// handOver makes another server the leader if this one would go down with a wave. It then returns ErrNotLeader, and the
// caller repeats its step there.
func (s *rollStep) handOver(ctx context.Context, wave []*state.RollHost) error {
	lost := s.serversLostWith(wave)
	staying := s.servers.Where(func(o plan.Server) bool { return o.Healthy && !slices.Contains(lost, o) })
	if len(staying) == 0 || !slices.ContainsFunc(lost, func(own plan.Server) bool { return own.Leads }) {
		return nil
	}
	later := s.serversLostWith(s.at(state.RollWaiting))
	isSpared := func(o plan.Server) bool { return !slices.Contains(later, o) }
	next := staying[max(0, slices.IndexFunc(staying, isSpared))]
	if err := s.c.opts.Cluster.TransferLeadership(ctx, next.Name); err != nil {
		return fmt.Errorf("%w: hand leadership to %s: %w", ErrNotLeader, next.Name, err)
	}
	return fmt.Errorf("%w: %s takes over before this server's host is serviced", ErrNotLeader, next.Name)
}

// offersOf is planner.Offers, with the healthy servers on the host itself.
func (s *rollStep) offersOf(seen *observed.Fleet, host spec.Address) (offers []string, problem string) {
	offers, problem = planner.Offers(s.st, seen, host)
	for _, server := range s.servers.On(host) {
		if server.Healthy && server.Guest == "" {
			offers = append(offers, "server "+server.Name)
		}
	}
	return offers, problem
}

// hasSuccessor reports whether the other servers could elect a leader without this one.
func (c *Controller) hasSuccessor(ctx context.Context) bool {
	all := c.Servers(ctx)
	healthy := all.Where(func(s plan.Server) bool { return s.Healthy })
	return 2*(len(healthy)-1) > len(all)
}
