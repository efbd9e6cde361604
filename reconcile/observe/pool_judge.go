package observe

import (
	"context"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// PoolJudge decides on which hosts a pool is safe to use if it is a shared directory, or if its type doesn't
// arbitrate between hosts.
type PoolJudge interface {
	// Examine is called for each host that has the pool. It fails only if the host doesn't respond.
	Examine(ctx context.Context, host *spec.Host, conn hypervisor.Host, pool *spec.Pool) error
	// Judge is called once all were examined. It returns why a host must not use the pool, or "".
	Judge(host *spec.Host, pool *spec.Pool) (why, cure string)
}

func (ob Observer) needsJudge(s *observedPool) bool {
	traits := spec.PoolTypeAt(s.pool.Path).Traits()
	return ob.Judge != nil && s.doubt == "" && (!traits.Arbitrates || traits.Files && s.pool.Shared)
}

func (ob Observer) examinePools(ctx context.Context, v *visit) error {
	for i := range v.pools {
		if s := &v.pools[i]; ob.needsJudge(s) {
			if err := ob.Judge.Examine(ctx, v.block, v.conn, s.pool); err != nil {
				return err
			}
		}
	}
	return nil
}

func (ob Observer) judgePools(visits []*visit) {
	for _, v := range visits {
		for i := range v.pools {
			if s := &v.pools[i]; ob.needsJudge(s) {
				if why, cure := ob.Judge.Judge(v.block, s.pool); why != "" {
					idle := &observed.IdlePool{Path: s.pool.Path, Why: why, Cure: cure, Guarded: true}
					*s = observedPool{pool: s.pool, doubt: why, idle: idle}
				}
			}
		}
	}
}
