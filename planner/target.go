package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Propose returns st as if proposed were approved: what Compute previews, and what the leader computes
// again before it commits. What is approved is Desired.Spec of the result, not proposed itself: the
// options and moves that nobody had to write are worked into it.
func Propose(st state.State, proposed *spec.Spec, o Options) state.State {
	st = withHosts(st, proposed, o)
	base := st.Desired
	if base == nil {
		base = state.NewDesired(&spec.Spec{})
	}
	var whose map[spec.Address]string
	switch {
	case o.Destroy:
		proposed = DestroySpec(base.Spec, o.Target, o.Exclude)
	case len(o.Target) > 0 || len(o.Exclude) > 0:
		proposed = marked(st, base.Spec, withImpliedMoves(st, base.Spec, proposed))
		whole := wholeShuffles(st, base.Spec, proposed)
		proposed = TargetSpec(base.Spec, proposed, whole(o.Target), whole(o.Exclude))
	case rebuilds(o.Asks):
		if whose = unclear(st, base.Spec, proposed, o.Asks); len(whose) > 0 {
			proposed = base.Spec
		} else {
			proposed = RebuildSpec(base.Spec, proposed, o.Asks)
		}
	}
	proposed = withShuffles(st, base.Spec, withImpliedMoves(st, base.Spec, respelled(st, proposed)))
	proposed = informed(st, withIgnored(st, proposed))
	st = st.Propose(proposed)
	st.Desired.Base, st.Desired.Unclear = baseOf(base, st.Desired), whose
	return st
}

func withImpliedMoves(st state.State, base, proposed *spec.Spec) *spec.Spec {
	moves := impliedMoves(st, base, proposed)
	if len(moves) == 0 {
		return proposed
	}
	with := *proposed
	with.Moved = append(slices.Clip(proposed.Moved), moves...)
	return &with
}

// chosen reports whether a block was asked for: by one of its addresses, or by that of the whole block; all are when
// only exclusions are given.
func chosen(names []spec.Address, target, exclude selection) bool {
	return (len(target) == 0 || target.names(names)) && !exclude.names(names)
}

// selection is addresses that somebody named. There may be as many as the fleet has.
type selection map[spec.Address]bool

func selected(list []spec.Address) selection {
	s := make(selection, len(list))
	for _, a := range list {
		s[a] = true
	}
	return s
}

func (s selection) names(names []spec.Address) bool {
	return len(s) > 0 && slices.ContainsFunc(names, func(a spec.Address) bool { return s[a] || s[a.Block()] })
}

// TargetSpec returns base with only the chosen addresses replaced by what proposed says of them, and
// with whatever else of proposed these need: blocks that they name and that base doesn't have. What can't
// be without an excluded block is excluded as well, and what is left of base keeps the blocks that it names. A block
// that is renamed is one with two names, by either of which it is chosen. The order is proposed's, with what only base
// has at the end.
func TargetSpec(base, proposed *spec.Spec, target, exclude []spec.Address) *spec.Spec {
	s := *base
	if s.Fleet == "" {
		s.Fleet, s.Stack = proposed.Fleet, proposed.Stack
	}
	known := addressesOf(base)
	in, not := selected(target), selected(exclude)
	out := withoutExcluded(proposed, known, not)
	pick := func(a spec.Address) bool {
		names := namesOf(a, proposed.Moved)
		return chosen(names, in, not) && !slices.ContainsFunc(names, func(a spec.Address) bool { return out[a] })
	}
	s.Instances = merge(base.Instances, proposed.Instances, pick)
	need := needed(s.Instances)
	for i := range proposed.Hosts {
		h := &proposed.Hosts[i]
		first := len(base.Hosts) == 0 // a first target needs somewhere to go
		if need[h.Address] = need[h.Address] || first; (need[h.Address] || pick(h.Address)) && !out[h.Address] {
			need[h.Zone] = true
		}
	}
	for i := range proposed.Volumes {
		if v := &proposed.Volumes[i]; pick(v.Address) || need[v.Address] && !known[v.Address] {
			need[v.Pool] = true
		}
	}
	of := madeOf(proposed, pick, not)
	with := func(a spec.Address) bool {
		return pick(a) || of[a] || slices.ContainsFunc(namesOf(a, proposed.Moved), func(a spec.Address) bool {
			return need[a] && !known[a] && !out[a]
		})
	}
	s.Moved = chosenMoves(proposed, with)
	s.Moved = append(s.Moved, done(base.Moved, proposed.Moved, s.Moved, func(a, b spec.Moved) bool {
		return a.From == b.From && a.To == b.To
	})...)
	s.Instances = renamed(s.Instances, s.Moved)
	takeSupportingBlocks(&s, base, proposed, with, need)
	s.Removed = keep(proposed.Removed, func(r *spec.Removed) bool { return pick(r.From) })
	s.Removed = append(s.Removed, done(base.Removed, proposed.Removed, s.Removed, func(a, b spec.Removed) bool {
		return a.From == b.From && a.Destroy == b.Destroy
	})...)
	if len(target) == 0 || len(base.Hosts) == 0 {
		s.Scheduler, s.Migration = proposed.Scheduler, proposed.Migration
	}
	s.Instances = shielded(base, &s, pick)
	return &s
}

// takeSupportingBlocks fills s with the blocks other than instances. It adds their zones and pools to need.
func takeSupportingBlocks(s, base, proposed *spec.Spec, with func(spec.Address) bool, need map[spec.Address]bool) {
	s.Hosts = take(base.Hosts, proposed.Hosts, with, need)
	s.Volumes = take(base.Volumes, proposed.Volumes, with, need)
	for i := range s.Hosts {
		need[s.Hosts[i].Zone] = true
	}
	for i := range s.Volumes {
		need[s.Volumes[i].Pool] = true
	}
	s.Aggregates = withoutMissing(merge(base.Aggregates, proposed.Aggregates, with), s.Hosts)
	// An instance that names no pool has the only one.
	withPool := func(a spec.Address) bool { return with(a) || len(base.Pools) == 0 }
	s.Pools = take(base.Pools, proposed.Pools, withPool, need)
	s.Zones = take(base.Zones, proposed.Zones, with, need)
	s.Flavors = take(base.Flavors, proposed.Flavors, with, need)
	s.Images = take(base.Images, proposed.Images, with, need)
	s.Networks = take(base.Networks, proposed.Networks, with, need)
	s.Groups = take(base.Groups, proposed.Groups, with, need)
	s.Snapshots = take(base.Snapshots, proposed.Snapshots, with, need)
	s.Keypairs = take(base.Keypairs, proposed.Keypairs, with, need)
	s.SecurityGroups = take(base.SecurityGroups, proposed.SecurityGroups, with, need)
}

// done are the moved or removed blocks that did their work before, are still written, and weren't taken: forgotten,
// they would do it again.
func done[T any](base, proposed, taken []T, same func(a, b T) bool) []T {
	return keep(base, func(b *T) bool {
		one := func(o T) bool { return same(*b, o) }
		return slices.ContainsFunc(proposed, one) && !slices.ContainsFunc(taken, one)
	})
}

// take merges, and keeps what is still named.
func take[T any, B spec.Block[T]](base, proposed []T, with func(spec.Address) bool, need map[spec.Address]bool) []T {
	list := merge[T, B](base, proposed, with)
	return append(list, stillNamed[T, B](list, base, need)...)
}

// namesOf returns all addresses that a block has before, between and after the moves; a comes first.
func namesOf(a spec.Address, moves []spec.Moved) []spec.Address {
	names := []spec.Address{a}
	for i := 0; i < len(names); i++ {
		for _, m := range moves {
			if m.Shift != "" {
				continue
			}
			for _, other := range []spec.Address{m.Now(names[i]), m.Was(names[i])} {
				if !slices.Contains(names, other) {
					names = append(names, other)
				}
			}
		}
	}
	return names
}

// chosenMoves returns the moves of what is taken of proposed: of a block of which only some is, one for each.
func chosenMoves(proposed *spec.Spec, with func(spec.Address) bool) []spec.Moved {
	var moves []spec.Moved
	for _, m := range proposed.Moved {
		if m.Shift != "" {
			if with(m.From) || with(m.To) {
				moves = append(moves, m)
			}
			continue
		}
		var some []spec.Moved
		whole := with(m.To)
		for b := range proposed.Heads() {
			was := m.Was(b.Address)
			switch {
			case was == b.Address:
			case with(b.Address):
				some = append(some, spec.Moved{From: was, To: b.Address, Source: m.Source})
			default:
				whole = false
			}
		}
		if whole {
			some = []spec.Moved{m}
		}
		moves = append(moves, some...)
	}
	return moves
}

// renamed returns instances that name other blocks as these are called after the moves.
func renamed(instances []spec.Instance, moves []spec.Moved) []spec.Instance {
	if len(moves) == 0 {
		return instances
	}
	out := slices.Clone(instances)
	for i := range out {
		in := &out[i]
		in.SecurityGroups, in.NICs, in.Attach = slices.Clone(in.SecurityGroups), slices.Clone(in.NICs),
			slices.Clone(in.Attach)
		for _, a := range references(in) {
			for _, m := range moves {
				if m.Shift == "" {
					*a = m.Now(*a)
				}
			}
		}
	}
	return out
}

// withoutExcluded returns what of proposed isn't taken because of exclude: blocks that are excluded and not in
// the base, and hosts and instances that name one of these.
func withoutExcluded(proposed *spec.Spec, known map[spec.Address]bool, exclude selection) map[spec.Address]bool {
	out := map[spec.Address]bool{}
	if len(exclude) == 0 {
		return out
	}
	lacks := func(a spec.Address) bool {
		return a != "" && !known[a] && (out[a] || exclude.names([]spec.Address{a}))
	}
	for i := range proposed.Hosts {
		h := &proposed.Hosts[i]
		out[h.Address] = lacks(h.Address) || lacks(h.Zone)
	}
	for i := range proposed.Instances {
		in := &proposed.Instances[i]
		out[in.Address] = slices.ContainsFunc(named(in), lacks)
	}
	return out
}

// withoutMissing leaves hosts that aren't there out of aggregates.
func withoutMissing(aggregates []spec.Aggregate, hosts []spec.Host) []spec.Aggregate {
	there := make(map[spec.Address]bool, len(hosts))
	for i := range hosts {
		there[hosts[i].Address] = true
	}
	out := slices.Clone(aggregates)
	for i := range out {
		out[i].Hosts = keep(out[i].Hosts, func(a *spec.Address) bool { return there[*a] })
	}
	return out
}

// merge takes chosen blocks from proposed and the others from base.
func merge[T any, B spec.Block[T]](base, proposed []T, pick func(spec.Address) bool) []T {
	was := make(map[spec.Address]*T, len(base))
	for i := range base {
		was[B(&base[i]).Head().Address] = &base[i]
	}
	var out []T
	for i := range proposed {
		a := B(&proposed[i]).Head().Address
		switch old := was[a]; {
		case pick(a):
			out = append(out, proposed[i])
		case old != nil:
			out = append(out, *old)
		}
		delete(was, a)
	}
	for i := range base {
		a := B(&base[i]).Head().Address
		if was[a] != nil && !pick(a) {
			out = append(out, base[i])
		}
	}
	return out
}

func keep[T any](all []T, want func(*T) bool) []T {
	var out []T
	for i := range all {
		if want(&all[i]) {
			out = append(out, all[i])
		}
	}
	return out
}

// needed are the addresses that instances name.
func needed(instances []spec.Instance) map[spec.Address]bool {
	need := map[spec.Address]bool{}
	for i := range instances {
		for _, a := range named(&instances[i]) {
			need[a] = true
		}
	}
	return need
}

// named are the blocks that an instance can't be without.
func named(in *spec.Instance) []spec.Address {
	var list []spec.Address
	for _, a := range references(in) {
		list = append(list, *a)
	}
	return list
}

// references are the places where an instance names other blocks.
func references(in *spec.Instance) []*spec.Address {
	list := []*spec.Address{
		&in.Flavor, &in.Image, &in.Pool, &in.Zone, &in.Host, &in.Group, &in.Keypair, &in.RescueImage,
	}
	for i := range in.SecurityGroups {
		list = append(list, &in.SecurityGroups[i])
	}
	for i := range in.NICs {
		list = append(list, &in.NICs[i].Network)
	}
	for i := range in.Attach {
		list = append(list, &in.Attach[i].Volume)
	}
	return list
}

func addressesOf(s *spec.Spec) map[spec.Address]bool {
	known := map[spec.Address]bool{}
	for b := range s.Heads() {
		known[b.Address] = true
	}
	return known
}

// DestroySpec returns base without the chosen instances, and without its hosts when all instances are
// chosen: these are given back once nothing of ours is left on them.
func DestroySpec(base *spec.Spec, target, exclude []spec.Address) *spec.Spec {
	s := *base
	in, not := selected(target), selected(exclude)
	s.Instances = keep(base.Instances, func(i *spec.Instance) bool {
		return !chosen([]spec.Address{i.Address}, in, not)
	})
	s.Snapshots = keep(base.Snapshots, func(b *spec.Snapshot) bool {
		return !chosen([]spec.Address{b.Address}, in, not)
	})
	s.Volumes = keep(base.Volumes, func(v *spec.Volume) bool { return !chosen([]spec.Address{v.Address}, in, not) })
	s.Volumes = append(s.Volumes, stillNamed(s.Volumes, base.Volumes, needed(s.Instances))...)
	if len(target) == 0 && len(exclude) == 0 {
		s.Hosts = nil
	}
	return &s
}

// stillNamed are the blocks of base that an instance needs and that there was about to lose.
func stillNamed[T any, B spec.Block[T]](there, base []T, need map[spec.Address]bool) []T {
	has := make(map[spec.Address]bool, len(there))
	for i := range there {
		has[B(&there[i]).Head().Address] = true
	}
	return keep(base, func(b *T) bool {
		a := B(b).Head().Address
		return need[a] && !has[a]
	})
}
