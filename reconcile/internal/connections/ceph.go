package connections

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

type proposedKey struct{}

// WithProposedLogins returns a context whose calls reach Ceph as a proposed spec says, which may be nil. Operations
// share the connections, and keep the logins in force.
func WithProposedLogins(ctx context.Context, proposed *spec.Spec) context.Context {
	if proposed == nil {
		return ctx
	}
	return context.WithValue(ctx, proposedKey{}, proposed)
}

// FindCephLogin implements hypervisor.Target.Ceph. A pool that has left the spec may still hold trash, so it keeps its
// last login for as long as a revision has that and its key opens.
func (h *Set) FindCephLogin(ctx context.Context, pool string) (hypervisor.CephLogin, error) {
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
