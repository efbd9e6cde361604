package convert

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/plan"
)

func fromRollouts(rollouts []plan.Rollout) (all []wire.Rollout) {
	for _, r := range rollouts {
		waves := make([][]string, len(r.Waves))
		for n, wave := range r.Waves {
			for _, a := range wave {
				waves[n] = append(waves[n], string(a))
			}
		}
		all = append(all, wire.Rollout{
			Scope: string(r.Scope), Waves: waves, Checks: r.Checks, Unchecked: r.Unchecked, AutoRevert: r.AutoRevert,
			MinHealthySeconds: r.MinHealthySeconds, DeadlineSeconds: r.DeadlineSeconds, Seconds: r.Seconds,
		})
	}
	return all
}
