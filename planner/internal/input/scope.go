package input

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A plan is for one stack, and decides only about what that stack owns. There are two exceptions: the host stack moves
// everybody's guests off draining and fenced hosts, and the drift controller repairs all stacks at once.

// IsTenant reports whether the plan is for a tenant, which decides nothing about hosts.
func (g *Given) IsTenant() bool { return g.Options.Tenant != "" }

// IsForAllStacks reports whether the plan is the drift controller's or an evacuation, for the specs in force.
func (g *Given) IsForAllStacks() bool {
	return (g.Options.Unasked || g.IsEvacuation()) && g.Desired.Base == nil && !g.IsTenant()
}

// HasTenants reports whether the fleet has several stacks, or is about to.
func (g *Given) HasTenants() bool {
	n := len(g.heads())
	return g.IsTenant() || n > 1 || n == 1 && g.heads()[""] == 0
}

func (g *Given) heads() map[string]uint64 {
	if g.cache.heads == nil {
		g.cache.heads = g.State.Heads()
	}
	return g.cache.heads
}

// Owns reports whether the plan decides about an address. The fleet's operators may give one-off commands to any guest.
func (g *Given) Owns(a spec.Address) bool {
	switch tenant := a.Tenant(); {
	case tenant == g.Options.Tenant:
		return true
	case g.IsTenant():
		return false
	case g.IsForAllStacks():
		// After a takeover a stack has guests but no spec. That must not read as a wish to terminate them.
		return g.heads()[tenant] != 0
	}
	// A command concerns more than the address that it names, such as the volumes of an undeleted instance.
	return slices.ContainsFunc(g.Options.Asks, func(ask plan.Ask) bool { return ask.Instance.Tenant() == a.Tenant() })
}

// Evicts reports whether the plan moves an instance because of its host's mode, whichever stack it belongs to.
func (g *Given) Evicts(a spec.Address) bool {
	if g.IsTenant() {
		return false
	}
	in, ok := g.State.Instances.Get(string(a))
	if !ok {
		s, shelved := g.State.Shelved.Get(string(a))
		return shelved && s.IsLocal() && slices.ContainsFunc(s.Sets(), func(set state.ImageSet) bool {
			return !g.Stays(set.Host)
		})
	}
	mode := g.State.HostMode(in.Host)
	return mode == spec.ModeDrain || mode == spec.ModeFenced
}

// Stays reports whether a host is in the spec, and neither draining nor fenced.
func (g *Given) Stays(host spec.Address) bool {
	mode := g.State.HostMode(host)
	return mode == spec.ModeActive || mode == spec.ModeCordon
}

// IsRolling reports whether a roll has taken a host out of service.
func (g *Given) IsRolling(host spec.Address) bool {
	return g.State.Roll != nil && g.State.Roll.StageOf(g.Index.Hosts[host]).IsOutOfService()
}

// LeavesToRoll reports whether the plan must not touch a rolling host's guests. While the host is still being emptied,
// the operator may move guests off it cold, which is the way out for those that the roll can't move.
func (g *Given) LeavesToRoll(host spec.Address) bool {
	onlyColdMoves := len(g.Options.Asks) > 0 && !g.IsTenant() &&
		!slices.ContainsFunc(g.Options.Asks, func(a plan.Ask) bool { return a.Action != plan.AskMigrate || !a.Cold })
	return g.IsRolling(host) && !(onlyColdMoves && g.State.Roll.StageOf(g.Index.Hosts[host]) == state.RollDraining)
}

// ObjectOf returns the object whose block an instance is, or nil if a folder has the block.
func (g *Given) ObjectOf(instance spec.Address) *state.Object {
	if o, ok := g.State.Objects.Get(string(instance)); ok && o.Block.Instance != nil {
		return o
	}
	return nil
}

// StackOf returns the name of the stack that an address belongs to.
func (g *Given) StackOf(a spec.Address) string { return cmp.Or(a.Tenant(), g.Spec.Stack) }

// Describe names an instance in a message about another. A tenant doesn't learn the names of other stacks' guests.
func (g *Given) Describe(a spec.Address) string {
	if g.IsTenant() && !g.Owns(a) {
		return "a guest of another stack"
	}
	return string(a)
}

// PassesOver reports whether the plan is about a few instances or volumes, and an address is none of them.
func (g *Given) PassesOver(a spec.Address) bool {
	if len(g.Options.Asks) > 0 {
		return g.AskFor(a) == nil
	}
	return len(g.Options.About) > 0 && !g.cache.about[a]
}
