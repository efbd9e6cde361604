package state

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Excerpt returns the record of a smaller fleet, so that a question about some guests and hosts costs the same in a
// fleet of any size. It has those guests and the ones being worked on, all that these are tied to, and the others on
// their hosts, each with its block, volumes, replica, backups and operations. The remaining guests count only through
// what they use: the room of hosts and pools, hardware, IP addresses and quotas. Snapshots and the trash stay whole,
// and any backup is found by its ID.
//
// An excerpt is only for reading, and says too little of the guests that it wasn't asked for. st must have an applied
// spec.
func (st State) Excerpt(about []spec.Address) State {
	if !st.isIndexed() {
		st = st.Reindex()
	}
	kept := map[spec.Address]bool{}
	for _, a := range about {
		kept[a] = true
	}
	var ops []*Operation
	for op := range st.Open() {
		// Thousands of backups may wait for their turn, and they hold nothing yet.
		if op.Phase != Pending || !op.IsScheduledCopy() || kept[op.Subject()] {
			ops = append(ops, op)
		}
	}
	for _, op := range ops {
		for _, a := range op.WithGuest().Subjects() {
			kept[a] = true
		}
	}
	for _, in := range st.Setbacks() { // It holds up the restarts of its rollout.
		kept[in.Address] = true
	}
	delete(kept, "")
	st.addTies(kept)
	st.addNeighbours(kept, about)
	st.addVolumes(kept)
	part := st.withOnly(slices.Sorted(maps.Keys(kept)), ops)

	part.Hosts, part.Requests = Map[*Host]{}, Map[*Request]{} // They keep the figures and lookups of the whole fleet.
	part = part.Reindex()
	part.Hosts, part.Requests, part.whole = st.Hosts, st.Requests, &st
	part.index.poolUsage, part.index.addresses = st.index.poolUsage, st.index.addresses
	part.index.requests, part.index.of = st.index.requests, part.versions()
	return part
}

// Unabridged returns the record that st is an excerpt of, or else st.
func (st State) Unabridged() State {
	if st.whole != nil {
		return *st.whole
	}
	return st
}

// addNeighbours adds the hosts of the guests in about, and whoever has a guest or a replica on those, or on the
// hosts in about.
func (st State) addNeighbours(kept map[spec.Address]bool, about []spec.Address) {
	hosts := st.HostsAmong(about)
	for _, host := range hosts {
		kept[host] = true
		for _, resident := range st.Residents(host) {
			kept[resident] = true
		}
		for _, in := range st.KeptOn(host) {
			kept[in.Address] = true
		}
	}
	for _, r := range st.Replicas.All() {
		if _, isThere := slices.BinarySearch(hosts, r.Host); isThere {
			kept[r.Instance] = true
		}
	}
}

// HostsAmong returns the hosts among some addresses and those of the guests among them, in order.
func (st State) HostsAmong(addresses []spec.Address) (hosts []spec.Address) {
	for _, a := range addresses {
		if in, ok := st.Instances.Get(string(a)); ok {
			hosts = append(hosts, in.Host)
		} else if a.Kind() == "host" {
			hosts = append(hosts, a)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// GuestsAt returns the instances at an address, which may be that of a block or module.
func (st State) GuestsAt(a spec.Address) (guests []spec.Address) {
	for _, in := range st.Instances.Prefix(string(a)) {
		if a.Covers(in.Address) {
			guests = append(guests, in.Address)
		}
	}
	return guests
}

// addTies adds the instances that have a say in where the kept ones run, when they start, or whom they admit.
func (st State) addTies(kept map[spec.Address]bool) {
	d, groups, needed := st.Desired, map[spec.Address]bool{}, map[spec.Address]bool{}
	var tied []spec.Address
	for a := range kept {
		want := d.Index.Instances[a]
		if want == nil {
			continue
		}
		tied = append(tied, slices.Concat(want.SameHost, want.DifferentHost, d.namedBy[a])...)
		groups[want.Group] = true
		for _, block := range want.DependsOn {
			needed[block] = true
		}
		for _, group := range want.SecurityGroups {
			if g := d.Index.SecurityGroups[group]; g != nil {
				for remote := range g.RemoteGroups {
					groups[remote] = true
				}
			}
		}
	}
	for group := range groups {
		tied = append(append(tied, d.members[group]...), d.namedBy[group]...)
	}
	for block := range needed {
		tied = append(tied, st.GuestsAt(block)...)
	}
	for _, a := range tied {
		kept[a] = true
	}
}

// findNamers returns Desired.namedBy.
func findNamers(s *spec.Spec) map[spec.Address][]spec.Address {
	namedBy, admitted := map[spec.Address][]spec.Address{}, map[spec.Address]bool{}
	for i := range s.SecurityGroups {
		for remote := range s.SecurityGroups[i].RemoteGroups {
			admitted[remote] = true
		}
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		for _, other := range slices.Concat(in.SameHost, in.DifferentHost) {
			namedBy[other] = append(namedBy[other], in.Address)
		}
		for _, group := range in.SecurityGroups {
			if admitted[group] {
				namedBy[group] = append(namedBy[group], in.Address)
			}
		}
	}
	return namedBy
}

// addVolumes adds the volumes that the kept instances want or that wait for a kept snapshot, the guests that have a
// kept volume, and all their volumes.
func (st State) addVolumes(kept map[spec.Address]bool) {
	for _, a := range slices.Collect(maps.Keys(kept)) {
		if want := st.Desired.Index.Instances[a]; want != nil {
			for _, attach := range want.Attach {
				kept[attach.Volume] = true
			}
		} else if a.Kind() == "snapshot" {
			if heir := st.HeirOf(st.Desired.Spec, a); heir != nil {
				kept[heir.Address] = true
			}
		}
	}
	for _, a := range slices.Collect(maps.Keys(kept)) {
		if v, ok := st.Volumes.Get(string(a)); ok && v.Instance != "" {
			kept[v.Instance] = true
		}
	}
	for _, a := range slices.Collect(maps.Keys(kept)) {
		for key := range st.index.attached.Prefix(string(a) + keySep) {
			kept[spec.Address(key[len(a)+len(keySep):])] = true
		}
	}
}

// withOnly returns st with only the rows and blocks of some addresses, and some open operations. It must be reindexed.
func (st State) withOnly(kept []spec.Address, open []*Operation) State {
	part := st
	part.Instances, part.Shelved = rowsAt(st.Instances, kept), rowsAt(st.Shelved, kept)
	part.Volumes, part.Desired = rowsAt(st.Volumes, kept), st.Desired.excerpt(kept)
	var ids, uuids []string
	for _, op := range open {
		ids = append(append(ids, op.ID), op.After...)
	}
	for _, a := range kept {
		ids = slices.AppendSeq(ids, st.endedOn(a))
		if in, ok := part.Instances.Get(string(a)); ok {
			uuids = append(uuids, in.UUID)
		} else if v, ok := part.Volumes.Get(string(a)); ok {
			uuids = append(uuids, v.UUID)
		} else if s, ok := part.Shelved.Get(string(a)); ok {
			uuids = append(uuids, s.Instance.UUID)
		}
	}
	part.Operations, part.Replicas = rowsAt(st.Operations, ids), rowsAt(st.Replicas, uuids)
	part.index.backups = st.indexedBackups()
	part.index.backups.sets = rowsAt(part.index.backups.sets, uuids)
	return part
}

// rowsAt returns the rows of a table that have one of the keys.
func rowsAt[V any, K ~string](table Map[V], keys []K) Map[V] {
	return Map[V]{}.Edit(func(put func(string, V), _ func(string)) {
		for _, key := range keys {
			if row, ok := table.Get(string(key)); ok {
				put(string(key), row)
			}
		}
	})
}

// excerpt returns the spec with only the kept instances and volumes, and the groups that these are in.
func (d *Desired) excerpt(kept []spec.Address) *Desired {
	part, s, index := *d, *d.Spec, *d.Index
	part.Spec, part.Index, part.members = &s, &index, map[spec.Address][]spec.Address{}
	s.Instances, s.Volumes = blocksAt(s.Instances, index.Instances, kept), blocksAt(s.Volumes, index.Volumes, kept)
	index.Instances, index.Volumes = spec.ByAddress(s.Instances), spec.ByAddress(s.Volumes)
	var groups []spec.Address
	for i := range s.Instances {
		in := &s.Instances[i]
		if groups = append(groups, in.SecurityGroups...); in.Group != "" {
			groups, part.members[in.Group] = append(groups, in.Group), append(part.members[in.Group], in.Address)
		}
	}
	s.Groups = blocksAt(s.Groups, index.Groups, groups)
	s.SecurityGroups = blocksAt(s.SecurityGroups, index.SecurityGroups, groups)
	return &part
}

// blocksAt returns the blocks with some addresses, in their order. It compares pointers, and so reads no other block.
func blocksAt[T any](blocks []T, index map[spec.Address]*T, addresses []spec.Address) []T {
	wanted := map[*T]bool{}
	for _, a := range addresses {
		if block := index[a]; block != nil {
			wanted[block] = true
		}
	}
	found := make([]T, 0, len(wanted))
	for i := 0; i < len(blocks) && len(found) < len(wanted); i++ {
		if wanted[&blocks[i]] {
			found = append(found, blocks[i])
		}
	}
	return found
}
