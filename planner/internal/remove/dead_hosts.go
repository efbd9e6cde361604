package remove

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// isSilent reports whether a host was asked and gave no answer from libvirt.
func isSilent(h *fleet.Host) bool {
	return h.Observed != nil && !h.Observed.Reachable && !h.Observed.IsSlow() && !h.HasFailedDriver()
}

func adviseGone(h *fleet.Host) string {
	return fmt.Sprintf("%s doesn't answer. If it is off for good, run %s.",
		h.Name(), advise.Command("takeover -host-gone %s", h.Address()))
}

// adviseOnHeld says how to empty a host that left the spec with instances or volumes.
func adviseOnHeld(given *input.Given, h *fleet.Host, held []string) []string {
	isWanted := func(a string) bool {
		return given.Index.Instances[spec.Address(a)] != nil || given.Index.Volumes[spec.Address(a)] != nil
	}
	switch {
	case !isSilent(h):
		return []string{`Put the block back with mode = "drain" and apply; remove it when the host is empty.`}
	case !h.Recorded.Gone && !slices.ContainsFunc(held, isWanted):
		return []string{adviseGone(h)}
	}
	return []string{
		`It doesn't answer. Put the block back with mode = "drain", or if it is off with mode = "fenced", and apply.`,
		"To give up what can't be evacuated or restored, remove those blocks together with the host's.",
	}
}

// writeOff ends the instances and volumes that have left the spec with a host that was declared off for good.
func writeOff(given *input.Given, holds input.Holds, out *draft.Draft, h *fleet.Host, c *contents) {
	if !h.Recorded.Gone || !isSilent(h) {
		return
	}
	ended := map[spec.Address]bool{}
	end := func(a spec.Address, action plan.ChangeAction) {
		if keep := given.RemovedBlock(a); keep != nil && !keep.Destroy || holds.Has(a) || len(out.JobsOf(a)) > 0 ||
			given.State.Head(a.Tenant()) == 0 { // After a takeover, its stack may not be applied yet.
			return
		}
		ended[a], out.Discard = true, append(out.Discard, a)
		out.AddChange(&plan.Change{Address: a, Name: a.Short(), Action: action, From: h.Address(),
			Reason:  state.Reason{Code: plan.ReasonRemoved, Message: "it is no longer in the spec"},
			Details: []string{"it is given up with " + h.Name() + ", which is off for good"}})
	}
	for _, in := range given.InstancesOn(h.Address()) {
		if given.Index.Instances[in.Address] == nil && in.Phase != state.Frozen &&
			!refuseProtected(given, out, &fleet.Instance{Have: in, Host: h}) {
			end(in.Address, plan.ActTerminate)
		}
	}
	for _, a := range c.trashed {
		v, ok := given.State.Volumes.Get(string(a))
		if was := given.Base().Index.Volumes[a]; ok && !ended[a] && v.Host == h.Address() && !v.Pool.Shared &&
			given.Index.Volumes[a] == nil && (v.Instance == "" || ended[v.Instance]) &&
			(was == nil || !was.Lifecycle.PreventDestroy) {
			end(a, plan.ActDeleteVolume)
		}
	}
	c.staying = slices.DeleteFunc(c.staying, func(a string) bool { return ended[spec.Address(a)] })
}
