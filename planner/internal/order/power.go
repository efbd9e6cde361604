package order

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// sortStartsByPriority puts the starts of important guests first. The topological sort then pulls their dependencies
// ahead of them, whatever priority those have.
func sortStartsByPriority(given *input.Given, out *draft.Draft) {
	priorities := map[*draft.Job]int{}
	for _, j := range out.Jobs {
		if in := given.Index.Instances[j.Op.Instance]; in != nil && in.Priority != 0 && j.StartsGuest() {
			priorities[j] = in.Priority
		}
	}
	if len(priorities) > 0 {
		slices.SortStableFunc(out.Jobs, func(a, b *draft.Job) int { return cmp.Compare(priorities[b], priorities[a]) })
	}
}

func stopsGuest(j *draft.Job) bool { return j.Op.Action == state.Stop && !j.Approved }

// stopWholeBlocksAtOnce lifts the default limit of one interruption from the stops of a block that goes off entirely,
// because it has no service left to protect. An update block still applies.
func stopWholeBlocksAtOnce(given *input.Given, out *draft.Draft) {
	if !slices.ContainsFunc(out.Jobs, stopsGuest) {
		return
	}
	whole := map[spec.Address]bool{}
	for block, members := range instancesByBlock(given) {
		whole[block] = len(members) > 1 && !slices.ContainsFunc(members, func(a spec.Address) bool {
			in := given.Index.Instances[a]
			return in.State != spec.Stopped || in.Update != nil
		})
	}
	for _, j := range out.Jobs {
		if g := given.Index.Groups[j.Op.Block]; stopsGuest(j) && whole[j.Op.Instance.Block()] && (g == nil || g.Update == nil) {
			j.Op.Block = ""
		}
	}
}
