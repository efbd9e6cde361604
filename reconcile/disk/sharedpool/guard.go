// Package sharedpool protects shared pools whose type doesn't arbitrate between hosts, such as a volume group on a LUN.
// Two hosts that change such a pool at once can ruin it, and nothing in it keeps two guests from one volume.
//
// [Guard.Wrap] sends every change through the pool's manager, where LVM's local lock orders them, and lets a guest use
// the pool only on a host that keeps leases. [Guard.Survey] finds the hosts that a plan must leave out.
//
// The same two keep guests off a host that has another file system under the path of a shared directory; see
// [state.PoolIdentity]. [Guard.FreezeStrays] finds the guests that libvirt has started there all the same.
package sharedpool

import (
	"context"
	"fmt"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Record is the replicated record. Term is 0 unless this process leads.
type Record interface {
	State() state.State
	Propose(ctx context.Context, command state.Command) (state.Result, error)
	Term() uint64
}

// Guard serves one controller. It is safe for concurrent use.
type Guard struct {
	Record Record
	// Block returns a host's block, even if it has left the spec.
	Block func(spec.Address) (*spec.Host, error)
	// Connect returns a host that isn't wrapped.
	Connect func(context.Context, *spec.Host) (hypervisor.Host, error)

	locks   loop.Locks[place]
	leases  sync.Map // an establishedLease for each place
	sights  sync.Map // the last sighting of each place
	disks   sync.Map // the physicalVolumes of each place
	settled sync.Map // by the UUID of a guest, the boot of its host in which it was found to be no stray
}

// place is a path on the host with a URI, or on all hosts.
type place struct{ uri, path string }

func (g *Guard) lock(ctx context.Context, p place) (unlock func(), err error) {
	if unlock, err = g.locks.Lock(ctx, p); err != nil {
		return nil, fmt.Errorf("%w: waiting for %s: %w", hypervisor.ErrUnreachable, p.path, err)
	}
	return unlock, nil
}

func isGuarded(p hypervisor.Pool) bool { return p.Shared && !p.Type().Traits().Arbitrates }

// guardedPools returns the paths of the guarded pools that the spec has, or had when they were last changed.
func guardedPools(st state.State) map[string]bool {
	paths := map[string]bool{}
	for path := range st.PoolManagers.All() {
		paths[path] = true
	}
	for _, p := range st.Whole().Pools {
		paths[p.Path] = true
		if !isGuarded(hypervisor.Pool{Path: p.Path, Shared: p.Shared}) {
			delete(paths, p.Path)
		}
	}
	return paths
}

func bootOf(ctx context.Context, h hypervisor.Host) (string, error) {
	if boots, ok := hypervisor.As[hypervisor.BootIdentifier](h); ok {
		return boots.BootID(ctx)
	}
	return "", hypervisor.ErrUnsupported
}
