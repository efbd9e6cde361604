package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/spec"
)

// stepNoPostCopy is committed before a migration starts without the post-copy that the spec asks for. It tells a later
// run to hurry that migration in another way.
const stepNoPostCopy = "no post-copy"

// stepAddressed is committed before a migration goes to another address than the destination advertises.
const stepAddressed = "addressed"

// routeStep fails a migration that can't work before any image is uploaded for it. A resumed run may find the guest on
// its way, so it looks for the route only if it has to send the guest.
func routeStep() Step {
	return Step{
		Name: state.StepRoute,
		Does: "Unless that was done recently, send a tiny probe to the destination to test its address, port, " +
			"certificates and support for post-copy.",
		Is: func(_ context.Context, r *Runner) (bool, error) { return r.resumed, nil },
		Do: func(ctx context.Context, r *Runner) error { return r.ensureRoute(ctx) },
	}
}

// RouteRequest returns the spec's requirements for migrations to a host.
func RouteRequest(settings *spec.Migration, to *spec.Host) hypervisor.RouteRequest {
	return hypervisor.RouteRequest{
		Dest:    hypervisor.Target{Name: to.Name, URI: to.URI, PeerURI: to.PeerURI},
		Address: to.InboundAddress, Encryption: encryptionOf(settings), PostCopy: settings.OnTimeout == spec.PostCopy,
	}
}

func encryptionOf(settings *spec.Migration) hypervisor.Encryption {
	switch settings.NativeTLS {
	case spec.TLSAlways:
		return hypervisor.EncryptAlways
	case spec.TLSNever:
		return hypervisor.EncryptNever
	}
	return hypervisor.EncryptLikeLogin
}

// ensureRoute sets r.route, and warns if the route deviates from the settings.
func (r *Runner) ensureRoute(ctx context.Context) error {
	if r.route != nil {
		return nil
	}
	route, err := r.findRoute(ctx, r.hostPair())
	if err != nil {
		return err
	}
	if route.Address != "" && !r.isCommitted(stepAddressed) {
		if err := r.commitStep(ctx, stepAddressed); err != nil {
			return err
		}
	}
	if route.Bypassed != "" {
		r.warnOfRoute(fmt.Sprintf("its data goes to %s, because the host name %s doesn't work from %s",
			route.Via, route.Bypassed, r.hostName(r.op.From)))
	}
	if route.NoPostCopy && r.allowsPostCopy() {
		if err := r.commitStep(ctx, stepNoPostCopy); err != nil {
			return err
		}
		r.warnOfRoute(fmt.Sprintf("%s doesn't accept post-copy, so at a timeout the guest is paused instead; "+
			"`novaplan doctor` says how to mend that", r.hostName(r.op.To)))
	}
	r.route = &route
	return nil
}

func (r *Runner) warnOfRoute(message string) {
	r.log.Warn("the migration deviates from its settings", "how", message)
	r.report(planner.Progress{Step: state.StepRoute, Message: message})
}

// findRoute returns a recent route, or has the source find one. Only a proven fault stops the migration: a guest may
// well move between hosts that can't run the probe.
func (r *Runner) findRoute(ctx context.Context, pair hostPair) (hypervisor.Route, error) {
	to := r.desired.Index.Hosts[pair.to]
	if to == nil {
		return hypervisor.Route{}, fmt.Errorf("%s is no longer in the spec", r.hostName(pair.to))
	}
	defer r.env.routes.awaitTurn(ctx, pair)()
	if route, ok := r.env.routes.get(r.env.Record.State(), r.desired, pair); ok {
		return route, nil
	}
	h, err := r.host(ctx, pair.from)
	if err != nil {
		return hypervisor.Route{}, err
	}
	route, err := h.FindRoute(ctx, RouteRequest(&r.desired.Spec.Migration, to))
	switch _, proven := errors.AsType[*hypervisor.RouteError](err); {
	case proven && to.InboundAddress != "":
		return route, fmt.Errorf("%w; check live_migration_inbound_addr of %s, then run `novaplan doctor`",
			err, to.Address)
	case proven:
		return route, fmt.Errorf("%w; `novaplan doctor` says how to mend that", err)
	case err != nil:
		r.log.Warn("the migration's route is untested", "error", err)
	default:
		r.env.routes.put(r.desired, pair, route)
	}
	return route, ctx.Err()
}

type hostPair struct{ from, to spec.Address }

func (r *Runner) hostPair() hostPair { return hostPair{r.op.From, r.op.To} }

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

func (c *routeCache) forget(pair hostPair) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.routes, pair)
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
		doubted[pair] = doubted[pair] || op.Phase != state.Done || journal.StepsOf(*op).IsCommitted(stepAddressed)
	}
	maps.DeleteFunc(routes, func(pair hostPair, _ hypervisor.Route) bool { return doubted[pair] })
	return routes
}
