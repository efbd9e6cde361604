package hostwork

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// StepAddressed is committed before a migration goes to another address than the destination advertises.
const StepAddressed = "addressed"

// RouteRequest returns the spec's requirements for migrations to a host.
func RouteRequest(settings *spec.Migration, to *spec.Host) hypervisor.RouteRequest {
	return hypervisor.RouteRequest{
		Dest:    hypervisor.Target{Name: to.Name, URI: to.URI, PeerURI: to.PeerURI},
		Address: to.InboundAddress, Encryption: EncryptionOf(settings), PostCopy: settings.OnTimeout == spec.PostCopy,
	}
}

// EncryptionOf returns how the data of migrations is encrypted.
func EncryptionOf(settings *spec.Migration) hypervisor.Encryption {
	switch settings.NativeTLS {
	case spec.TLSAlways:
		return hypervisor.EncryptAlways
	case spec.TLSNever:
		return hypervisor.EncryptNever
	}
	return hypervisor.EncryptLikeLogin
}

// FindRoute returns a recent route, or has the source find one. Only a proven fault stops the migration: a guest may
// well move between hosts that can't run the probe.
func (a *Access) FindRoute(ctx context.Context, source, dest spec.Address) (hypervisor.Route, error) {
	pair := hostPair{source, dest}
	to := a.Desired.Index.Hosts[pair.to]
	if to == nil {
		return hypervisor.Route{}, fmt.Errorf("%s is no longer in the spec", a.HostName(pair.to))
	}
	defer a.routes.awaitTurn(ctx, pair)()
	if route, ok := a.routes.get(a.Record.State(), a.Desired, pair); ok {
		return route, nil
	}
	h, err := a.Host(ctx, pair.from)
	if err != nil {
		return hypervisor.Route{}, err
	}
	route, err := h.FindRoute(ctx, RouteRequest(&a.Desired.Spec.Migration, to))
	switch _, proven := errors.AsType[*hypervisor.RouteError](err); {
	case proven && to.InboundAddress != "":
		return route, fmt.Errorf("%w; check live_migration_inbound_addr of %s, then run `novaplan doctor`",
			err, to.Address)
	case proven:
		return route, fmt.Errorf("%w; `novaplan doctor` says how to mend that", err)
	case err != nil:
		a.Log.Warn("the migration's route is untested", "error", err)
	default:
		a.routes.put(a.Desired, pair, route)
	}
	return route, ctx.Err()
}

// ForgetRoute makes the next FindRoute test the way again.
func (e *Env) ForgetRoute(from, to spec.Address) {
	e.routes.mu.Lock()
	defer e.routes.mu.Unlock()
	delete(e.routes.routes, hostPair{from, to})
}

type hostPair struct{ from, to spec.Address }

// routeLifetime is the longest that a route is trusted, so that a server notices hosts that were mended.
const routeLifetime = 10 * time.Minute

// routeCache holds the routes that were found recently under one revision of the spec.
type routeCache struct {
	mu      sync.Mutex
	desired *state.Desired
	since   time.Time
	routes  map[hostPair]hypervisor.Route
	finding loop.Locks[hostPair] // held during a search
}

// awaitTurn waits for the pair's search in progress, so that the migrations of a drain share one probe. If that fails,
// all who waited search at once, because a queue would add up their timeouts.
func (c *routeCache) awaitTurn(ctx context.Context, pair hostPair) (done func()) {
	if done = c.finding.TryLock(pair); done != nil {
		return done
	}
	if unlock, err := c.finding.Lock(ctx, pair); err == nil {
		unlock()
	}
	return func() {}
}

func (c *routeCache) get(st state.State, desired *state.Desired, pair hostPair) (hypervisor.Route, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.desired != st.Desired || time.Since(c.since) >= routeLifetime {
		c.desired, c.since, c.routes = st.Desired, time.Now(), travelledRoutes(st)
	}
	route, ok := c.routes[pair]
	return route, ok && c.desired == desired
}

func (c *routeCache) put(desired *state.Desired, pair hostPair, route hypervisor.Route) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.desired == desired {
		c.routes[pair] = route
	}
}

// travelledRoutes returns the pairs of hosts between which all recent migrations have succeeded with libvirt's own
// choice of address. That spares a series of commands a probe each. It proves nothing about the spec's settings.
func travelledRoutes(st state.State) map[hostPair]hypervisor.Route {
	routes, doubted := map[hostPair]hypervisor.Route{}, map[hostPair]bool{}
	if s := st.Desired.Spec; s.HasRoutes() || s.Migration.OnTimeout == spec.PostCopy {
		return routes
	}
	for _, op := range st.Operations.All() {
		if op.Action != state.Migrate || op.Kind != state.Live || !op.Phase.Final() ||
			time.Since(op.Ended) >= routeLifetime {
			continue
		}
		pair := hostPair{op.From, op.To}
		routes[pair] = hypervisor.Route{}
		doubted[pair] = doubted[pair] || op.Phase != state.Done || journal.StepsOf(*op).IsCommitted(StepAddressed)
	}
	maps.DeleteFunc(routes, func(pair hostPair, _ hypervisor.Route) bool { return doubted[pair] })
	return routes
}

// Transfers returns what copies idle disks. The caller adds how those commit their steps and create files, and the UUID
// of their copiers.
func (a *Access) Transfers() *transfer.Env {
	return &transfer.Env{
		State: a.Record.State, Host: a.ClaimedHost, Pool: a.StorageHost, Routes: sendRoutes{a},
		Progress: a.TransferProgress, Warn: a.Warn,
	}
}

// sendRoutes lets files take the routes of live migrations.
type sendRoutes struct{ a *Access }

func (s sendRoutes) Find(ctx context.Context, from, to spec.Address) (hypervisor.SendRequest, error) {
	route, err := s.a.FindRoute(ctx, from, to)
	if err != nil {
		return hypervisor.SendRequest{}, err
	}
	settings := &s.a.Desired.Spec.Migration
	way := RouteRequest(settings, s.a.Desired.Index.Hosts[to])
	return hypervisor.SendRequest{
		Dest: way.Dest, Address: route.Address, Encryption: way.Encryption,
		BandwidthMiBps: int64(settings.BandwidthMiBps),
	}, nil
}

func (s sendRoutes) Forget(from, to spec.Address) { s.a.ForgetRoute(from, to) }
