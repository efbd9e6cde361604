package daemon

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// attentionInput returns what this member knows of things that need attention, or false before it serves the API.
func (s *server) attentionInput() (attention.Input, bool) {
	h := s.http.handler.Load()
	if h == nil {
		return attention.Input{}, false
	}
	seen := s.backend.LastObservation() // The record is read later, so that it has every operation that was observed.
	return h.AttentionInput(s.node.State(), seen), true
}

// describeServers implements api.Ports.Servers.
func (s *server) describeServers() (members []attention.Member, outlook *attention.Outlook) {
	known, _ := s.node.Members(context.Background()) // It fails only when the server is about to end.
	return s.convertMembers(known), s.outlook()
}

// needsOutlook reports whether the spec or a receiver asks what a host's loss would do.
func (s *server) needsOutlook(st state.State) bool {
	return attention.NeedsOutlook(st) || slices.ContainsFunc(s.fleet.inForce().Receivers, func(r notify.Receiver) bool {
		return r.Severity == "" && slices.Contains(r.Kinds, attention.NPlusOne)
	})
}

// outlook returns nil unless the fleet needs one, and this member leads and has observed every host.
func (s *server) outlook() *attention.Outlook {
	st, seen := s.node.State(), s.backend.LastObservation()
	if seen == nil || !s.needsOutlook(st) {
		return nil
	}
	return s.outlooks.Get(s.versions.Of(st), func() *attention.Outlook {
		var servers plan.Servers
		if st.Whole().Fencing.Enabled {
			servers = s.Servers(context.Background())
		}
		return attention.NewOutlook(st, seen, servers)
	})
}

// refreshOutlook keeps the outlook recent, because the status of a large fleet doesn't wait for it. It also has
// a new leader begin to time the silence of a roll's command.
func (s *server) refreshOutlook(context.Context) error {
	if st := s.node.State(); s.needsOutlook(st) || st.Roll != nil {
		s.attentionInput()
	}
	return nil
}

// Glance implements api.Glancer.
func (b *apiBackend) Glance(
	ctx context.Context, desired *spec.Spec, about ...spec.Address,
) (seen *observed.Fleet, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		seen, err = c.Glance(ctx, desired, about...)
		return err
	})
	return seen, err
}

// FindGaps implements api.GapFinder.
func (b *apiBackend) FindGaps(
	ctx context.Context, st state.State, seen *observed.Fleet, about ...spec.Address,
) (gaps []drift.Gap, err error) {
	err = b.callRetrying(ctx, func(ctx context.Context, c *activeController) error {
		gaps, err = c.FindGaps(ctx, st, seen, about...)
		return err
	})
	return gaps, err
}

var (
	_, _ api.Glancer   = (*apiBackend)(nil), (*reconcile.Controller)(nil)
	_, _ api.GapFinder = (*apiBackend)(nil), (*reconcile.Controller)(nil)
)
