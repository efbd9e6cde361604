package target

import (
	"slices"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// Select returns base with only the targeted addresses taken from proposed, together with the blocks that they refer
// to and base lacks. A block that needs an excluded one is excluded too, and the rest of base keeps the blocks that it
// refers to. A renamed block can be selected by either address. The result is in the order of proposed, followed by
// the blocks that only base has.
func Select(base, proposed *spec.Spec, target, exclude []spec.Address) *spec.Spec {
	s := *base
	if s.Fleet == "" {
		s.Fleet, s.Stack = proposed.Fleet, proposed.Stack
	}
	known := refs.Declared(base)
	in, not := refs.Select(target), refs.Select(exclude)
	out := excludedBlocks(proposed, known, not)
	pick := func(a spec.Address) bool {
		names := aliasesOf(a, proposed.Moved)
		return isSelected(names, in, not) && !slices.ContainsFunc(names, func(a spec.Address) bool { return out[a] })
	}
	s.Instances = merge(base.Instances, proposed.Instances, pick)
	need := referencedBy(s.Instances)
	for i := range proposed.Hosts {
		h := &proposed.Hosts[i]
		first := len(base.Hosts) == 0 // The first targeted apply needs hosts.
		need[h.Address] = need[h.Address] || first
		if (need[h.Address] || pick(h.Address)) && !out[h.Address] {
			need[h.Zone] = true
		}
	}
	for i := range proposed.Volumes {
		if v := &proposed.Volumes[i]; pick(v.Address) || need[v.Address] && !known[v.Address] {
			need[v.Pool], need[v.Image] = true, true
			for _, to := range v.Backup.References() {
				need[*to] = true
			}
			need[v.CopyOf()] = need[v.CopyOf()] || !known[v.Address]
		}
	}
	of := componentsOf(proposed, pick, not)
	with := func(a spec.Address) bool {
		return pick(a) || of[a] || slices.ContainsFunc(aliasesOf(a, proposed.Moved), func(a spec.Address) bool {
			return need[a] && !known[a] && !out[a]
		})
	}
	s.Moved = selectedMoves(proposed, with)
	s.Moved = append(s.Moved, alreadyApplied(base.Moved, proposed.Moved, s.Moved, func(a, b spec.Moved) bool {
		return a.From == b.From && a.To == b.To
	})...)
	s.Instances = followMoves(s.Instances, s.Moved)
	takeSupportingBlocks(&s, base, proposed, with, need)
	s.Removed = selectedRemovals(base, proposed, pick)
	s.Removed = append(s.Removed,
		alreadyApplied(base.Removed, proposed.Removed, s.Removed, func(a, b spec.Removed) bool {
			return a.From == b.From && a.Destroy == b.Destroy
		})...)
	if len(target) == 0 || len(base.Hosts) == 0 {
		s.Scheduler, s.Migration, s.Quotas = proposed.Scheduler, proposed.Migration, proposed.Quotas
		s.Fencing, s.Backup = proposed.Fencing, proposed.Backup
	}
	s.Checks = proposed.Checks // A selection is no way around them.
	s.Instances = shieldUnselected(base, &s, pick)
	return withOutputs(&s, proposed)
}

// withOutputs gives s the proposed outputs if it has all the other edits, since an output may depend on any of them.
func withOutputs(s, proposed *spec.Spec) *spec.Spec {
	isLeftOut := func(b specdiff.Block) bool {
		return b.Address.Kind() != "output" && (b.Change() != "changed" || len(b.Edits()) > 0)
	}
	if !slices.Equal(s.Outputs, proposed.Outputs) && !slices.ContainsFunc(specdiff.Compare(s, proposed), isLeftOut) {
		s.Outputs = proposed.Outputs
	}
	return s
}

// takeSupportingBlocks fills s with the blocks other than instances. It adds their zones, pools and images to need.
func takeSupportingBlocks(s, base, proposed *spec.Spec, with func(spec.Address) bool, need map[spec.Address]bool) {
	s.Hosts = mergeKeepingNeeded(base.Hosts, proposed.Hosts, with, need)
	s.Volumes = mergeKeepingNeeded(base.Volumes, proposed.Volumes, with, need)
	for i := range s.Hosts {
		need[s.Hosts[i].Zone] = true
	}
	for i := range s.Volumes {
		need[s.Volumes[i].Pool], need[s.Volumes[i].Image] = true, true
		for _, to := range s.Volumes[i].Backup.References() {
			need[*to] = true
		}
	}
	s.Aggregates = withoutMissingHosts(merge(base.Aggregates, proposed.Aggregates, with), s.Hosts)
	// An instance that names no pool uses the only one.
	withPool := func(a spec.Address) bool { return with(a) || len(base.Pools) == 0 }
	s.Pools = mergeKeepingNeeded(base.Pools, proposed.Pools, withPool, need)
	s.Buckets = slices.Clone(mergeKeepingNeeded(base.Buckets, proposed.Buckets, with, need))
	for i := range s.Buckets {
		s.Buckets[i].Key = afterMoves(s.Buckets[i].Key, s.Moved)
		need[s.Buckets[i].Key] = true
	}
	s.BackupKeys = mergeKeepingNeeded(base.BackupKeys, proposed.BackupKeys, with, need)
	s.Zones = mergeKeepingNeeded(base.Zones, proposed.Zones, with, need)
	s.Flavors = withoutUnusedDerived(mergeKeepingNeeded(base.Flavors, proposed.Flavors, with, need), need)
	s.Images = mergeKeepingNeeded(base.Images, proposed.Images, with, need)
	s.Networks = mergeKeepingNeeded(base.Networks, proposed.Networks, with, need)
	s.Groups = mergeKeepingNeeded(base.Groups, proposed.Groups, with, need)
	s.Snapshots = mergeKeepingNeeded(base.Snapshots, proposed.Snapshots, with, need)
	s.Keypairs = mergeKeepingNeeded(base.Keypairs, proposed.Keypairs, with, need)
	for more := true; more; { // A group needs those that its rules name.
		more = false
		s.SecurityGroups = slices.Clone(mergeKeepingNeeded(base.SecurityGroups, proposed.SecurityGroups, with, need))
		for i := range s.SecurityGroups {
			s.SecurityGroups[i].RenameRemoteGroups(func(a spec.Address) spec.Address { return afterMoves(a, s.Moved) })
			for a := range s.SecurityGroups[i].RemoteGroups {
				more, need[a] = more || !need[a], true
			}
		}
	}
}

// withoutUnusedDerived drops the derived flavors whose instances are gone or have other sizes, as the language would.
func withoutUnusedDerived(flavors []spec.Flavor, need map[spec.Address]bool) []spec.Flavor {
	return filter(flavors, func(f *spec.Flavor) bool { return need[f.Address] || !f.Address.IsDerived() })
}

// isSelected reports whether a block with these addresses is targeted and not excluded. Without targets, every block is
// targeted.
func isSelected(names []spec.Address, target, exclude refs.Selection) bool {
	return (len(target) == 0 || target.HasAny(names)) && !exclude.HasAny(names)
}

// excludedBlocks returns the hosts and instances of proposed that cannot be taken, because they are or refer to an
// excluded block that the base spec lacks.
func excludedBlocks(proposed *spec.Spec, known map[spec.Address]bool, exclude refs.Selection) map[spec.Address]bool {
	out := map[spec.Address]bool{}
	if len(exclude) == 0 {
		return out
	}
	lacks := func(a spec.Address) bool {
		return a != "" && !known[a] && (out[a] || exclude.HasAny([]spec.Address{a}))
	}
	for i := range proposed.Hosts {
		h := &proposed.Hosts[i]
		out[h.Address] = lacks(h.Address) || lacks(h.Zone)
	}
	for i := range proposed.Instances {
		in := &proposed.Instances[i]
		out[in.Address] = slices.ContainsFunc(refs.Of(in), lacks)
	}
	return out
}

// withoutMissingHosts removes the hosts that the spec does not have from the aggregates.
func withoutMissingHosts(aggregates []spec.Aggregate, hosts []spec.Host) []spec.Aggregate {
	present := make(map[spec.Address]bool, len(hosts))
	for i := range hosts {
		present[hosts[i].Address] = true
	}
	out := slices.Clone(aggregates)
	for i := range out {
		out[i].Hosts = filter(out[i].Hosts, func(a *spec.Address) bool { return present[*a] })
	}
	return out
}

// referencedBy returns the addresses that the instances refer to.
func referencedBy(instances []spec.Instance) map[spec.Address]bool {
	need := map[spec.Address]bool{}
	for i := range instances {
		for _, a := range refs.Of(&instances[i]) {
			need[a] = true
		}
	}
	return need
}

// Destroy returns base without the selected instances, volumes and snapshots. If everything is selected, the hosts go
// too.
func Destroy(base *spec.Spec, target, exclude []spec.Address) *spec.Spec {
	s := *base
	in, not := refs.Select(target), refs.Select(exclude)
	s.Instances = filter(base.Instances, func(i *spec.Instance) bool {
		return !isSelected([]spec.Address{i.Address}, in, not)
	})
	s.Snapshots = filter(base.Snapshots, func(b *spec.Snapshot) bool {
		return !isSelected([]spec.Address{b.Address}, in, not)
	})
	s.Volumes = filter(base.Volumes, func(v *spec.Volume) bool {
		return !isSelected([]spec.Address{v.Address}, in, not)
	})
	need := referencedBy(s.Instances)
	s.Volumes = append(s.Volumes, missingNeeded(s.Volumes, base.Volumes, need)...)
	s.Flavors = withoutUnusedDerived(base.Flavors, need)
	if len(target) == 0 && len(exclude) == 0 {
		s.Hosts = nil
	}
	return &s
}
