package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

func (c *checker) checkPool(ctx context.Context, s *spec.Host, h hypervisor.Storage, p *spec.Pool) planner.Check {
	name := "pool " + p.Path
	info, err := observe.PeekPool(ctx, h, disk.HostPool(state.NewPool(*p)))
	info = observe.UsableSpace(p, info)
	free := fmt.Sprintf("%d of %d GiB free", info.Available>>30, info.Capacity>>30)
	if info.Capacity < 10<<30 {
		free = fmt.Sprintf("%d of %d MiB free", info.Available>>20, info.Capacity>>20)
	}
	if p.Ceph != nil {
		free += fmt.Sprintf(" with replicas = %g", p.Ceph.Copies())
	}
	space, isFromCeph := c.Observed.CephSpace[p.Path]
	if !isFromCeph {
		space = observed.NewSpace(p.Path, info.Capacity>>20, info.Available>>20)
	}
	if p.Ceph != nil && !isFromCeph {
		free += "; a quota isn't seen, because this controller can't run `ceph df`"
	} else if space.Quota != "" || isFromCeph && space.IsFilling() {
		free = space.String()
	}
	unusable := statusOf(attention.StorageMissing)
	refusal, refused := errors.AsType[*hypervisor.PoolError](err)
	switch {
	case refused && !p.Traits().Files:
		return newCheck(s, name, unusable, fmt.Sprintf("%s: %v", refusal.Fault, refusal.Err),
			c.advice(s).MendPool(p.Path, refusal.Fault))
	case err != nil && !p.Traits().Files:
		return c.unlessUnanswered(err,
			newCheck(s, name, unusable, err.Error(), c.advice(s).MendPool(p.Path, hypervisor.PoolBroken)))
	case errors.Is(err, hypervisor.ErrNotFound) && p.Shared:
		return newCheck(s, name, unusable, "the directory is missing: is the share mounted?",
			"mount "+advise.Quote(p.Path))
	case err != nil:
		return c.unlessUnanswered(err,
			newCheck(s, name, unusable, err.Error(), "ls -ld "+advise.Quote(p.Path)))
	}
	return c.judgeSpace(s, p.Path, space, free)
}

// judgeSpace returns the check of a pool that can be used. free gives its figures.
func (c *checker) judgeSpace(s *spec.Host, dir string, space observed.Space, free string) planner.Check {
	kind, fix := c.paused.Judge(s.Address, dir, space), distro.ShowSpace(dir)
	if _, isFromCeph := c.Observed.CephSpace[dir]; isFromCeph {
		fix = space.Remedy(dir)
	}
	switch kind {
	case "":
		return newCheck(s, "pool "+dir, planner.CheckOK, free, "")
	case attention.PoolFull:
		free = "it is full: " + free
	}
	return newCheck(s, "pool "+dir, statusOf(kind), free, fix)
}
