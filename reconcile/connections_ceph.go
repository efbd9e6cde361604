package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

type proposedKey struct{}

// withProposedLogins returns a context whose calls reach Ceph as a proposed spec says, which may be nil. Operations
// share the connections, and keep the logins in force.
func withProposedLogins(ctx context.Context, proposed *spec.Spec) context.Context {
	if proposed == nil {
		return ctx
	}
	return context.WithValue(ctx, proposedKey{}, proposed)
}

// findCephLogin implements hypervisor.Target.Ceph. A pool that has left the spec may still hold trash, so it keeps its
// last login for as long as a revision has that and its key opens.
func (h *connections) findCephLogin(ctx context.Context, pool string) (hypervisor.CephLogin, error) {
	st := h.rec.State()
	proposed, _ := ctx.Value(proposedKey{}).(*spec.Spec)
	block := cmp.Or(proposed.CephOf(pool), st.Whole().CephOf(pool))
	failure := hypervisor.ErrRefused
	if block == nil {
		block, failure = h.pastLogins.find(st, pool), hypervisor.ErrNotFound
	}
	if block == nil {
		return hypervisor.CephLogin{}, fmt.Errorf("%w: no pool block has a login for %s", failure, pool)
	}
	key, err := h.unseal(block.Key)
	if err != nil {
		return hypervisor.CephLogin{}, fmt.Errorf("%w: the key of %s can't be unsealed: %v", failure, pool, err)
	}
	return hypervisor.CephLogin{Monitors: block.Monitors, User: block.User, Key: key}, nil
}

// measureCephPool is an observe.MeasureFunc. It uses the controller's own access to Ceph, which simulations lack.
func (c *Controller) measureCephPool(ctx context.Context, pool string) (observed.Space, error) {
	ceph, ok := c.opts.Blocklist.(interface {
		MeasurePool(context.Context, hypervisor.CephLogin, string) (observed.Space, error)
	})
	if !ok {
		return observed.Space{}, hypervisor.ErrUnsupported
	}
	login, err := c.hosts.findCephLogin(ctx, pool)
	if err != nil {
		return observed.Space{}, err
	}
	return ceph.MeasurePool(ctx, login, pool)
}

// installCephLogins gives the logins in force to the hosts with guests in a pool, once for each login. A host without
// it could be observed only by a scan.
func (c *Controller) installCephLogins(ctx context.Context) error {
	st, seen := c.rec.State(), c.LastObservation()
	var calls errgroup.Group
	calls.SetLimit(c.opts.ParallelHosts)
	for _, p := range st.Whole().Pools {
		if p.Ceph == nil || seen == nil || st.IsHeld("") { // An archive may have an earlier key.
			continue
		}
		login := fmt.Sprint(p.Ceph.Monitors, p.Ceph.User, p.Ceph.Key.HMAC)
		for _, address := range reach.KnownHosts(st) {
			o, at := seen.Hosts[address], hostPool{address, disk.HostPool(state.NewPool(p))}
			if has, _ := c.hosts.installedLogins.Load(at); has == login || o == nil || !o.Claimed ||
				!o.UsesPool(p.Path) || o.PoolProblem(p.Path) != nil || st.HostMode(address) == spec.ModeFenced {
				continue
			}
			calls.Go(func() error {
				h, err := c.fleet.OpenClaimed(ctx, st, address)
				if err == nil {
					_, err = h.EnsurePool(ctx, at.pool)
				}
				if err == nil {
					c.hosts.installedLogins.Store(at, login)
				}
				return err
			})
		}
	}
	return calls.Wait()
}

// pastLogins remembers the ceph blocks of the kept revisions, so that each revision is decoded only once.
type pastLogins struct {
	mu    sync.Mutex
	pools map[uint64][]spec.Pool // by revision
}

// find returns the newest ceph block of a pool, or nil.
func (l *pastLogins) find(st state.State, pool string) (found *spec.Ceph) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := map[uint64][]spec.Pool{}
	for rev, ok := st.RevisionByNumber(st.Head("")); ok; rev, ok = st.RevisionByNumber(rev.Base) {
		pools, known := l.pools[rev.Number]
		if !known && found != nil {
			continue
		}
		if !known {
			if old, err := st.SpecOf(rev); err == nil { // A damaged revision has no login.
				pools = old.Pools
			}
		}
		kept[rev.Number], found = pools, cmp.Or(found, (&spec.Spec{Pools: pools}).CephOf(pool))
	}
	l.pools = kept
	return found
}

type hostPool struct {
	host spec.Address
	pool hypervisor.Pool
}
