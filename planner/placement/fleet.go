package placement

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Fleet is the picture that placement works on: the hosts in spec order and the resources in use on them. It must be
// changed only through its methods, so that an Index can follow.
type Fleet struct {
	Hosts []*Host

	byAddress map[spec.Address]int
	members   map[spec.Address]map[int]int // group -> host -> members there
	places    map[spec.Address][]int       // instance -> hosts that it takes room of; read it with Places
	settled   func(spec.Address) int       // the host of an instance that places lacks; see Settle
	changes   []int32                      // the log of changed hosts, which an Index follows
	ordinals  []int                        // 0, 1, 2, ...; see Join
	hints     hints

	overcommitsDisks bool
}

// NewFleet returns a fleet of hosts, which must be in spec order. used[i] is the usage of hosts[i]; the usage of a pool
// is in its UsedMiB.
func NewFleet(hosts []*Host, used []state.Usage) *Fleet {
	f := &Fleet{
		Hosts:     hosts,
		byAddress: make(map[spec.Address]int, len(hosts)),
		members:   map[spec.Address]map[int]int{},
		places:    map[spec.Address][]int{},
		ordinals:  make([]int, len(hosts)),
	}
	for i, h := range hosts {
		f.byAddress[h.Address] = i
		f.ordinals[i] = i
		h.used = used[i]
		f.overcommitsDisks = f.overcommitsDisks || h.Limits.Ratios.Disk > 1
	}
	initPoolCounters(hosts)
	return f
}

// OvercommitsDisks reports whether any host has a disk_allocation_ratio above 1.
func (f *Fleet) OvercommitsDisks() bool { return f.overcommitsDisks }

// Find returns the ordinal of a host, or -1.
func (f *Fleet) Find(a spec.Address) int {
	if i, ok := f.byAddress[a]; ok {
		return i
	}
	return -1
}

// Occupant is an instance with the resources that it takes on a host.
type Occupant struct {
	Instance spec.Address
	Group    spec.Address // "" for none
	Size     state.Size
	Pool     state.Pool
	TrashMiB int64           // the pool space that its disks still take after termination
	Luggage  *CarriedVolumes // set only for a migration
	Demand   *Demand         // counts on a host on which no hardware is fixed for it
	Data     *Data           // set only for a migration
	Replica  *Replica        // set only for a migration that can use it

	inPlace bool // its disks keep their room in a shared pool while it has no host
}

// Put takes room for o on host i.
func (f *Fleet) Put(i int, o Occupant) {
	f.account(i, o, 1)
	f.Join(i, o)
}

// Remove frees the room that o takes on host i.
func (f *Fleet) Remove(i int, o Occupant) {
	f.changes = append(f.changes, int32(i))
	f.places[o.Instance] = without(f.Places(o.Instance), i)
	f.account(i, o, -1)
	if o.Group != "" {
		f.members[o.Group][i]--
		if f.members[o.Group][i] <= 0 {
			delete(f.members[o.Group], i)
		}
	}
}

// Terminate is like Remove, but o's disks go to the trash and keep taking o.TrashMiB of the pool.
func (f *Fleet) Terminate(i int, o Occupant) {
	f.Remove(i, o)
	p := f.Hosts[i].Pool(o.Pool)
	*p.trash += o.TrashMiB
	p.copied -= o.TrashMiB
}

// Discard accounts for disks in a pool of host i that go to the trash while their instance stays.
func (f *Fleet) Discard(i int, p state.Pool, mib int64) {
	f.changes = append(f.changes, int32(i))
	*f.Hosts[i].Pool(p).trash += mib
}

// Hold reserves space in a pool of host i, for example for a volume.
func (f *Fleet) Hold(i int, pool state.Pool, mib int64) {
	*f.Hosts[i].Pool(pool).used += mib
	f.changes = append(f.changes, int32(i))
}

// Version returns a number that grows with every change of the fleet.
func (f *Fleet) Version() int { return len(f.changes) }

// Join notes that o is on host i without taking room, for an instance that the host's usage already includes.
func (f *Fleet) Join(i int, o Occupant) {
	f.changes = append(f.changes, int32(i))
	if others := f.Places(o.Instance); len(others) > 0 {
		f.places[o.Instance] = append(others, i)
	} else {
		f.places[o.Instance] = f.ordinals[i : i+1 : i+1] // Instances on one host share their list.
	}
	if o.Group != "" {
		f.addMember(o.Group, i)
	}
}

// Settle is Join for all existing instances of a new Fleet. hostOf returns an instance's host, or -1. It is asked only
// about the members of groups among wanted, and later about the instances that a plan touches, which are usually few.
func (f *Fleet) Settle(wanted []spec.Instance, hostOf func(spec.Address) int) {
	f.settled = hostOf
	for k := range wanted {
		if in := &wanted[k]; in.Group != "" {
			if i := hostOf(in.Address); i >= 0 {
				f.addMember(in.Group, i)
			}
		}
	}
}

func (f *Fleet) addMember(group spec.Address, i int) {
	hosts := f.members[group]
	if hosts == nil {
		hosts = map[int]int{}
		f.members[group] = hosts
	}
	hosts[i]++
}

// Members returns the number of a group's instances on host i.
func (f *Fleet) Members(group spec.Address, i int) int { return f.members[group][i] }

// MemberHosts returns the hosts that have members of group, in spec order.
func (f *Fleet) MemberHosts(group spec.Address) []int {
	hosts := make([]int, 0, len(f.members[group]))
	for i := range f.members[group] {
		hosts = append(hosts, i)
	}
	slices.Sort(hosts)
	return hosts
}

// On reports whether an instance takes room on host i.
func (f *Fleet) On(instance spec.Address, i int) bool { return slices.Contains(f.Places(instance), i) }

// Places returns the hosts on which an instance takes room. A migrating instance has two. The result must not be
// changed.
func (f *Fleet) Places(instance spec.Address) []int {
	at, known := f.places[instance]
	if !known && f.settled != nil {
		if i := f.settled(instance); i >= 0 {
			at = f.ordinals[i : i+1 : i+1]
		}
		f.places[instance] = at // Filters ask about the same instance for every host.
	}
	return at
}

// account adds or subtracts o's resources on host i and its pool. In a shared pool the disks count once, however many
// hosts the instance is on.
func (f *Fleet) account(i int, o Occupant, sign int) {
	s, u := o.Size, &f.Hosts[i].used
	u.VCPUs += sign * s.SharedVCPUs()
	u.MemoryMiB += int64(sign) * s.OrdinaryMiB()
	u.DiskMiB += int64(sign) * s.TotalDiskMiB()
	u.Instances += sign
	if stock := f.Hosts[i].stock; stock != nil {
		stock.account(o, sign)
	}
	if p := f.Hosts[i].Pool(o.Pool); !p.Shared || !o.inPlace && len(f.Places(o.Instance)) == 0 {
		*p.used += int64(sign) * s.TotalDiskMiB()
	}
	for _, part := range o.Data.all() {
		f.Hosts[i].Pool(part.pool).copied += int64(sign) * part.mib
	}
	if o.Luggage != nil {
		for _, v := range o.Luggage.Volumes {
			*f.Hosts[i].Pool(v.Pool).used += int64(sign) * v.MiB
		}
	}
	if o.Replica != nil {
		f.accountReplica(i, o, int64(sign))
	}
}

func without(hosts []int, i int) []int {
	if at := slices.Index(hosts, i); at >= 0 {
		return slices.Delete(slices.Clone(hosts), at, at+1)
	}
	return hosts
}

// hints indexes same_host and different_host by the instances that they name, so that a hint holds whichever of the two
// is placed later.
type hints struct {
	sameHost        map[spec.Address][]spec.Address // instance -> its same_host
	sameHostOf      map[spec.Address][]spec.Address // instance -> those whose same_host names it
	differentHostOf map[spec.Address][]spec.Address // instance -> those whose different_host names it
}

// Heed indexes the same_host and different_host hints of the instances, so that they also apply when a named instance
// is placed.
func (f *Fleet) Heed(instances []spec.Instance) {
	f.hints = hints{
		sameHost: map[spec.Address][]spec.Address{}, sameHostOf: map[spec.Address][]spec.Address{},
		differentHostOf: map[spec.Address][]spec.Address{},
	}
	for i := range instances {
		in := &instances[i]
		if len(in.SameHost) > 0 {
			f.hints.sameHost[in.Address] = in.SameHost
		}
		for _, a := range in.SameHost {
			f.hints.sameHostOf[a] = append(f.hints.sameHostOf[a], in.Address)
		}
		for _, a := range in.DifferentHost {
			if a != in.Address {
				f.hints.differentHostOf[a] = append(f.hints.differentHostOf[a], in.Address)
			}
		}
	}
}

// mentions reports whether the hint of another instance names this one.
func (h *hints) mentions(a spec.Address) bool {
	return len(h.sameHostOf[a])+len(h.differentHostOf[a]) > 0
}

// Accompanied reports whether one of the others is on host i.
func (f *Fleet) Accompanied(others []spec.Address, i int) bool {
	return slices.ContainsFunc(others, func(a spec.Address) bool { return f.On(a, i) })
}

// strandedFollower returns an instance on another host whose same_host would be unmet if r went to host i, or "". A
// move is exempt, because such instances follow it.
func (f *Fleet) strandedFollower(r *Request, i int) spec.Address {
	if r.Moves {
		return ""
	}
	for _, a := range f.hints.sameHostOf[r.Instance] {
		at := f.Places(a)
		if len(at) > 0 && !slices.Contains(at, i) && !f.Accompanied(f.hints.sameHost[a], at[0]) {
			return a
		}
	}
	return ""
}

// IsFollowed reports whether the same_host of another instance names this one.
func (f *Fleet) IsFollowed(a spec.Address) bool { return len(f.hints.sameHostOf[a]) > 0 }
