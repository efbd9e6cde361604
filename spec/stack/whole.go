package stack

import (
	"iter"
	"slices"
	"sort"

	"github.com/novaplan/novaplan/spec"
)

// Replace returns whole with the blocks of part's stack replaced by those of part. It ignores blocks in part that
// belong to other stacks. whole may be nil. In a fleet without tenants the result is part itself.
func Replace(whole, part *spec.Spec) *spec.Spec {
	if whole == nil {
		whole = &spec.Spec{}
	}
	if part.Tenant {
		return splice(*whole, whole, part, part.Stack)
	}
	if !HasTenants(whole) && !HasTenants(part) {
		return part
	}
	return splice(*part, whole, part, "")
}

// ReplaceWithInstances is Replace for a tenant's part whose instances are given apart; all must be that tenant's. It
// also returns the complete part. Both results share one copy of the instances.
func ReplaceWithInstances(before, rest *spec.Spec, instances []*spec.Instance) (whole, part *spec.Spec) {
	others := *before
	others.Instances = nil
	whole, part = Replace(&others, rest), new(*rest)
	ahead, behind := around(before.Instances, rest.Stack, func(in *spec.Instance) spec.Address { return in.Address })
	all := append(slices.Grow([]spec.Instance(nil), len(ahead)+len(instances)+len(behind)), ahead...)
	for _, in := range instances {
		all = append(all, *in)
	}
	if len(instances) > 0 {
		part.Instances = slices.Clip(all[len(ahead):])
	}
	whole.Instances = append(all, behind...)
	return whole, part
}

// Merge returns the whole of one or more parts, which must be sorted by tenant name. It equals the result of calling
// Replace for each, without copying the whole every time.
func Merge(parts []*spec.Spec) *spec.Spec {
	if len(parts) == 1 {
		return Replace(nil, parts[0])
	}
	half := len(parts) / 2
	first, second := Merge(parts[:half]), Merge(parts[half:])
	s := *first
	s.Flavors, s.Images = slices.Concat(s.Flavors, second.Flavors), slices.Concat(s.Images, second.Images)
	s.Networks, s.Groups = slices.Concat(s.Networks, second.Networks), slices.Concat(s.Groups, second.Groups)
	s.Keypairs, s.Volumes = slices.Concat(s.Keypairs, second.Keypairs), slices.Concat(s.Volumes, second.Volumes)
	s.SecurityGroups = slices.Concat(s.SecurityGroups, second.SecurityGroups)
	s.Snapshots = slices.Concat(s.Snapshots, second.Snapshots)
	s.Instances = slices.Concat(s.Instances, second.Instances)
	s.Moved, s.Removed = slices.Concat(s.Moved, second.Moved), slices.Concat(s.Removed, second.Removed)
	s.Checks, s.Outputs = slices.Concat(s.Checks, second.Checks), slices.Concat(s.Outputs, second.Outputs)
	return &s
}

// Part returns the spec of one stack. In a fleet without tenants, the host stack's is whole itself.
func Part(whole *spec.Spec, tenant string) *spec.Spec {
	if tenant != "" {
		return splice(spec.Spec{Fleet: whole.Fleet, Stack: tenant, Tenant: true}, &spec.Spec{}, whole, tenant)
	}
	if !HasTenants(whole) {
		return whole
	}
	return splice(*whole, &spec.Spec{}, whole, "")
}

// HasTenants reports whether a spec has any block of a tenant.
func HasTenants(s *spec.Spec) bool {
	for a := range addresses(s) {
		if a.Tenant() != "" {
			return true
		}
	}
	return false
}

// WithoutOtherMoves returns whole with only one stack's moved and removed blocks, or whole itself if it has no others.
func WithoutOtherMoves(whole *spec.Spec, tenant string) *spec.Spec {
	s := *whole
	s.Moved = spliceList(nil, whole.Moved, tenant, movedAddress)
	s.Removed = spliceList(nil, whole.Removed, tenant, removedAddress)
	if len(s.Moved) == len(whole.Moved) && len(s.Removed) == len(whole.Removed) {
		return whole
	}
	return &s
}

// splice returns settings with one stack's blocks from own, and all other blocks from others.
func splice(settings spec.Spec, others, own *spec.Spec, tenant string) *spec.Spec {
	s := &settings
	s.Zones = spliceBlocks(others.Zones, own.Zones, tenant)
	s.Hosts = spliceBlocks(others.Hosts, own.Hosts, tenant)
	s.Aggregates = spliceBlocks(others.Aggregates, own.Aggregates, tenant)
	s.Pools = spliceBlocks(others.Pools, own.Pools, tenant)
	s.Buckets = spliceBlocks(others.Buckets, own.Buckets, tenant)
	s.BackupKeys = spliceBlocks(others.BackupKeys, own.BackupKeys, tenant)
	s.Flavors = spliceBlocks(others.Flavors, own.Flavors, tenant)
	s.Images = spliceBlocks(others.Images, own.Images, tenant)
	s.Networks = spliceBlocks(others.Networks, own.Networks, tenant)
	s.Groups = spliceBlocks(others.Groups, own.Groups, tenant)
	s.Keypairs = spliceBlocks(others.Keypairs, own.Keypairs, tenant)
	s.SecurityGroups = spliceBlocks(others.SecurityGroups, own.SecurityGroups, tenant)
	s.Snapshots = spliceBlocks(others.Snapshots, own.Snapshots, tenant)
	s.Volumes = spliceBlocks(others.Volumes, own.Volumes, tenant)
	s.Instances = spliceBlocks(others.Instances, own.Instances, tenant)
	s.Moved = spliceList(others.Moved, own.Moved, tenant, movedAddress)
	s.Removed = spliceList(others.Removed, own.Removed, tenant, removedAddress)
	s.Checks = spliceList(others.Checks, own.Checks, tenant, checkAddress)
	s.Outputs = spliceList(others.Outputs, own.Outputs, tenant, outputAddress)
	return s
}

func checkAddress(c *spec.Check) spec.Address     { return c.Address }
func outputAddress(o *spec.Output) spec.Address   { return o.Address }
func movedAddress(m *spec.Moved) spec.Address     { return m.From }
func removedAddress(r *spec.Removed) spec.Address { return r.From }

func spliceBlocks[T any, B spec.Block[T]](others, own []T, tenant string) []T {
	return spliceList(others, own, tenant, func(b *T) spec.Address { return B(b).Head().Address })
}

// spliceList puts the tenant's elements of own between the elements of others that sort before and after that tenant.
func spliceList[T any](others, own []T, tenant string, address func(*T) spec.Address) []T {
	ahead, behind := around(others, tenant, address)
	n := 0
	for i := range own {
		if address(&own[i]).Tenant() == tenant {
			n++
		}
	}
	list := append(slices.Grow([]T(nil), len(ahead)+n+len(behind)), ahead...)
	for i := range own {
		if address(&own[i]).Tenant() == tenant {
			list = append(list, own[i])
		}
	}
	return append(list, behind...)
}

// around returns the elements of all that sort before and after a tenant's.
func around[T any](all []T, tenant string, address func(*T) spec.Address) (ahead, behind []T) {
	first, end := 0, len(all)
	for first < end && address(&all[first]).Tenant() < tenant {
		first++
	}
	for end > first && address(&all[end-1]).Tenant() > tenant {
		end--
	}
	return all[:first], all[end:]
}

// Of returns those of the whole spec's instances, volumes or groups that are one stack's. They lie together.
func Of[T any, B spec.Block[T]](whole []T, tenant string) []T {
	stackAt := func(i int) string { return B(&whole[i]).Head().Address.Tenant() }
	first := sort.Search(len(whole), func(i int) bool { return stackAt(i) >= tenant })
	return whole[first:sort.Search(len(whole), func(i int) bool { return stackAt(i) > tenant })]
}

// addresses yields the addresses of all blocks, and those that moved and removed blocks name.
func addresses(s *spec.Spec) iter.Seq[spec.Address] {
	return func(yield func(spec.Address) bool) {
		for head := range s.Heads() {
			if !yield(head.Address) {
				return
			}
		}
		for i := range s.Checks {
			if !yield(s.Checks[i].Address) {
				return
			}
		}
		for _, o := range s.Outputs {
			if !yield(o.Address) {
				return
			}
		}
		for _, m := range s.Moved {
			if !yield(m.From) || !yield(m.To) {
				return
			}
		}
		for _, r := range s.Removed {
			if !yield(r.From) || r.Parked != "" && !yield(r.Parked) {
				return
			}
		}
	}
}
