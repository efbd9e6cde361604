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

// RouteRequest returns the spec's requirements for migrations between two hosts.
func RouteRequest(settings *spec.Migration, from, to *spec.Host) hypervisor.RouteRequest {
	return hypervisor.RouteRequest{
		Dest: targetOf(to), Address: to.InboundAddress,
		Encrypted: settings.Encrypts(from, to), PostCopy: settings.OnTimeout == spec.PostCopy,
	}
}

func targetOf(h *spec.Host) hypervisor.Target {
	return hypervisor.Target{Name: h.Name, URI: h.URI, PeerURI: h.PeerURI}
}

// FindRoute returns a recent route, or has the source find one. If the route is to be encrypted, both hosts first get
// the certificates that they lack. Only a proven fault stops the migration: a guest may well move between hosts that
// can't run the probe.
func (a *Access) FindRoute(ctx context.Context, source, dest spec.Address) (hypervisor.Route, error) {
	pair := hostPair{source, dest}
	from, to := a.Desired.Index.Hosts[source], a.Desired.Index.Hosts[dest]
	if to == nil {
		return hypervisor.Route{}, fmt.Errorf("%s is no longer in the spec", a.HostName(dest))
	}
	if from == nil { // It is being emptied, because it has left the spec.
		target, err := a.Hosts.Target(source)
		if err != nil {
			return hypervisor.Route{}, err
		}
		from = &spec.Host{Address: source, Name: target.Name, URI: target.URI, PeerURI: target.PeerURI}
	}
	defer a.routes.awaitTurn(ctx, pair)()
	req := RouteRequest(&a.Desired.Spec.Migration, from, to)
	ends, err := a.certifyEnds(ctx, req.Encrypted, from, to)
	if err != nil {
		return hypervisor.Route{}, err
	}
	if route, ok := a.routes.get(a.Record.State(), a.Desired, pair); ok && ends.canTake(route) {
		return ends.complete(route, req), nil
	}
	route, err := a.testRoute(ctx, req, ends)
	route = ends.complete(route, req)
	switch fault, proven := errors.AsType[*hypervisor.RouteError](err); {
	case proven && fault.IsAboutTLS():
		return route, ends.explain(err)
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

// testRoute sends a probe. Only that shows the address which qemu.conf makes the destination advertise, and which its
// certificate must name, because older hosts can't be told to expect another name.
func (a *Access) testRoute(ctx context.Context, req hypervisor.RouteRequest, ends routeEnds) (hypervisor.Route, error) {
	h, err := a.Host(ctx, ends.from.host.Address)
	if err != nil {
		return hypervisor.Route{}, err
	}
	route, err := h.FindRoute(ctx, req)
	fault, proven := errors.AsType[*hypervisor.RouteError](err)
	isMisnamed := proven && fault.Fault == hypervisor.RouteNoHandshake && route.Via != ends.to.via
	if req.Encrypted && ends.to.err == nil && route.Via != "" && (isMisnamed || ends.to.via == "") {
		if a.certify(ctx, ends.authority, ends.to.host, route.Via).err == nil && isMisnamed {
			return h.FindRoute(ctx, req)
		}
	}
	return route, err
}

// ForgetRoute makes the next FindRoute test the way again, and read the certificates at its ends.
func (e *Env) ForgetRoute(from, to spec.Address) {
	e.DoubtCertificates(from, to)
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
	dest := s.a.Desired.Index.Hosts[to]
	return hypervisor.SendRequest{
		Dest: targetOf(dest), Address: route.Address, Encrypted: route.Encrypted,
		BandwidthMiBps: int64(s.a.Desired.Spec.Migration.BandwidthMiBps),
	}, nil
}

func (s sendRoutes) Forget(from, to spec.Address) { s.a.ForgetRoute(from, to) }
