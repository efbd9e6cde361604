package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// warnFullPools warns of the pools in which disks can't grow, and of a shared one only once.
func warnFullPools(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	warned := map[string]bool{}
	for _, h := range hosts.All {
		if given.IsTenant() || h.IsOutOfReach() || h.Observed == nil {
			continue
		}
		for _, p := range h.Observed.Inventory.Pools {
			space, name := given.Observed.SpaceOf(h.Observed, p.Path), p.Path
			if !space.IsFull() || warned[p.Path] || !spec.PoolTypeAt(p.Path).Traits().Thin {
				continue
			}
			warned[p.Path] = slices.ContainsFunc(given.Spec.Pools, func(s spec.Pool) bool {
				return s.Shared && s.Path == p.Path
			})
			if !warned[p.Path] {
				name += " of " + h.Name()
			}
			out.Warn(plan.Message{
				Code: plan.CodePoolFull, Address: h.Address(), Summary: fmt.Sprintf("pool %s is full (%s)", name, space),
				Detail: []string{"Guests and copies that write to it stand still: " + space.Remedy(p.Path) + "."},
			})
		}
	}
}
