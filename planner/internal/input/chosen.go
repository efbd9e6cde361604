package input

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// A plan with targets or exclusions treats instances, volumes and snapshots in three ways. The chosen ones get all that
// they lack. Those that a choice reaches, such as the guests of a targeted host, get their changes but no repairs. The
// rest is held.

// IsLimited reports whether targets or exclusions limit the plan's scope.
func (g *Given) IsLimited() bool {
	o := &g.Options
	return len(o.Target)+len(o.Exclude) > 0 && !o.EditsOnly && len(o.Asks) == 0
}

// AnswersForAllWork reports whether somebody has asked for all that the stack's spec wants, so that the plan has to
// name the work that it leaves out.
func (g *Given) AnswersForAllWork() bool {
	o := &g.Options
	return len(o.Target)+len(o.Exclude)+len(o.Asks)+len(o.Hold) == 0 && !o.Unasked && !o.IsWhatIf() &&
		o.Roll == nil && o.Rebalance == nil && o.RestoreAll == nil && !g.IsEvacuation()
}

// Chooses reports whether an address is targeted and not excluded, under its current or former name. In a plan without
// targets, all are targeted.
func (g *Given) Chooses(a spec.Address) bool {
	if !g.IsLimited() {
		return true
	}
	names := g.namesOf(a)
	return (len(g.Options.Target) == 0 || g.cache.targets.HasAny(names)) && !g.cache.excluded.HasAny(names)
}

// Excludes reports whether an address is excluded from a limited plan.
func (g *Given) Excludes(a spec.Address) bool {
	if !g.IsLimited() {
		return false
	}
	names := g.namesOf(a)
	return g.cache.excluded.HasAny(names)
}

// namesOf returns an address and its aliases from moved blocks.
func (g *Given) namesOf(a spec.Address) []spec.Address {
	c := &g.cache
	if c.aliases == nil {
		c.targets, c.excluded = refs.Select(g.Options.Target), refs.Select(g.Options.Exclude)
		c.aliases = map[spec.Address][]spec.Address{}
		for _, m := range g.Spec.Moved {
			if !slices.ContainsFunc(g.Base().Spec.Moved, func(old spec.Moved) bool {
				return old.From == m.From && old.To == m.To
			}) {
				c.aliases[m.To] = append(c.aliases[m.To], m.From)
			}
		}
	}
	if len(c.aliases) == 0 {
		return []spec.Address{a}
	}
	names := slices.Concat([]spec.Address{a}, c.aliases[a], c.aliases[a.Block()])
	for module := range a.Modules() {
		names = append(names, c.aliases[module]...)
	}
	return names
}

// LeavesAt reports whether the options leave out the repair with this reason code for one instance.
func (g *Given) LeavesAt(a spec.Address, code string) bool { return g.Leaves(code) || !g.Chooses(a) }

// IsNeeded reports whether a chosen instance refers to a block.
func (g *Given) IsNeeded(a spec.Address) bool {
	return slices.ContainsFunc(g.Spec.Instances, func(in spec.Instance) bool {
		return g.Chooses(in.Address) && slices.Contains(refs.Of(&in), a)
	})
}

// holdUnchosen holds the instances, volumes and snapshots that are excluded, or that no target reaches.
func holdUnchosen(g *Given, listed map[spec.Address]bool) {
	reached, was, is := g.reachedByTargets(), refs.Declared(g.Base().Spec), refs.Declared(g.Spec)
	hold := func(a spec.Address) {
		// A block that the selection has added or removed belongs to it, like the other elements of a shifted list.
		if was[a] == is[a] && !g.Chooses(a) && (!reached[a] || g.Excludes(a) || g.awaitsOtherRestore(a)) {
			listed[a] = true
		}
	}
	for i := range g.Spec.Instances {
		hold(g.Spec.Instances[i].Address)
	}
	for i := range g.Spec.Volumes {
		hold(g.Spec.Volumes[i].Address)
	}
	for i := range g.Spec.Snapshots {
		hold(g.Spec.Snapshots[i].Address)
	}
	for _, in := range g.State.Instances.All() {
		hold(in.Address)
	}
	for _, s := range g.State.Shelved.All() {
		hold(s.Instance.Address)
	}
	for _, v := range g.State.Volumes.All() {
		hold(v.Address)
	}
	for _, s := range g.State.Snapshots.All() {
		hold(s.Address)
	}
}

// reachedByTargets returns the dependencies of the chosen instances, and the dependents of the chosen blocks.
func (g *Given) reachedByTargets() map[spec.Address]bool {
	reached := map[spec.Address]bool{}
	if len(g.Options.Target) == 0 {
		return reached
	}
	filtered := g.noteNeeds(reached)
	// These blocks decide where instances may be, whether or not they refer to them.
	wide := slices.ContainsFunc(g.Options.Target, func(a spec.Address) bool {
		return a.Kind() == "zone" || a.Kind() == "aggregate"
	})
	isChosen := func(a spec.Address) bool { return a != "" && g.Chooses(a) }
	for i := range g.Spec.Instances {
		in := &g.Spec.Instances[i]
		// A group moves together, a rule may admit the chosen instance by its address, and a rename needs a new stamp.
		if wide || reached[in.Group] || filtered && len(in.SecurityGroups) > 0 || len(g.namesOf(in.Address)) > 1 ||
			slices.ContainsFunc(refs.Of(in), isChosen) {
			reached[in.Address] = true
		}
	}
	for _, in := range g.State.Instances.All() {
		for _, d := range in.AttachedVolumes() {
			v := d.Volume.Address
			reached[v] = reached[v] || g.Chooses(in.Address)
			reached[in.Address] = reached[in.Address] || reached[v] || g.Chooses(v)
		}
		reached[in.Address] = reached[in.Address] || g.Chooses(in.Host)
	}
	for _, v := range g.State.Volumes.All() {
		reached[v.Address] = reached[v.Address] || !v.Pool.Shared && g.Chooses(v.Host)
	}
	for i := range g.Spec.Volumes {
		if v := &g.Spec.Volumes[i]; isChosen(v.Pool) {
			reached[v.Address], reached[g.holderOf(v.Address)] = true, true
		}
		if v := &g.Spec.Volumes[i]; v.CopyOf() != "" && !g.State.Exists(v.Address) &&
			(reached[v.Address] || g.Chooses(v.Address)) {
			reached[v.CopyOf()] = true
		}
	}
	for i := range g.Spec.Snapshots {
		if s := &g.Spec.Snapshots[i]; reached[s.Address] || g.Chooses(s.Address) {
			reached[s.Of()] = true
		}
	}
	return reached
}

// noteNeeds adds the blocks that the chosen instances refer to, and reports whether one has a security group.
func (g *Given) noteNeeds(reached map[spec.Address]bool) (filtered bool) {
	var needed []spec.Address
	for _, s := range []*spec.Spec{g.Base().Spec, g.Spec} {
		for i := range s.Instances {
			in := &s.Instances[i]
			if !g.Chooses(in.Address) {
				continue
			}
			filtered = filtered || len(in.SecurityGroups) > 0
			for _, a := range slices.Concat(refs.Of(in), in.SameHost) {
				reached[a] = a != ""
			}
			if !spec.SameList(needed, in.DependsOn) {
				for _, a := range in.DependsOn {
					reached[a] = true
				}
			}
			needed = in.DependsOn
		}
	}
	return filtered
}

// holderOf returns the instance that has a volume, or "".
func (g *Given) holderOf(volume spec.Address) spec.Address {
	if v, ok := g.State.Volumes.Get(string(volume)); ok {
		return v.Instance
	}
	return ""
}
