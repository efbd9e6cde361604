package stack

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// maxListed limits the names that a message lists.
const maxListed = 6

// CheckChange returns the reasons why part can't replace its stack's blocks in before, which may be nil.
// existing has the other stacks' instances as they are, which use hosts and networks whatever their specs say.
func CheckChange(before, part *spec.Spec, existing []spec.Instance) []Conflict {
	if before == nil {
		before = &spec.Spec{}
	}
	if !part.Tenant && len(existing) == 0 && !HasTenants(before) {
		return nil
	}
	after := Replace(before, part)
	ch := change{
		tenant: part.TenantName(), part: part, before: before, after: after, existing: existing,
		shared: map[spec.Address]bool{},
	}
	for a, sharing := range Sharings(after) {
		ch.shared[a] = sharing.Shares(a)
	}
	ch.checkHostStack()
	ch.checkReferences()
	ch.checkBlocksInUse()
	ch.checkSharedNames()
	ch.checkSegments()
	ch.checkMACs()
	ch.checkDiskSizes()
	return ch.conflicts
}

// change is one run of CheckChange.
type change struct {
	conflicts
	tenant              string
	part, before, after *spec.Spec
	existing            []spec.Instance
	shared              map[spec.Address]bool // for each block of after that can be shared, whether it is
}

func (ch *change) owns(a spec.Address) bool { return a.Tenant() == ch.tenant }

// ownerOf returns the name of the stack that an address belongs to.
func (ch *change) ownerOf(a spec.Address) string {
	return cmp.Or(a.Tenant(), ch.after.Stack, spec.DefaultStack)
}

// checkHostStack makes sure that tenants have hosts, and that no tenant has the host stack's name.
func (ch *change) checkHostStack() {
	named, guests := map[string]bool{}, map[string]bool{}
	for _, s := range []*spec.Spec{ch.after, {Instances: ch.existing}} {
		for a := range addresses(s) {
			named[a.Tenant()] = true
			if a.Tenant() != "" && (a.Kind() == "instance" || a.Kind() == "volume") {
				guests[a.Tenant()] = true
			}
		}
	}
	switch hostless := len(ch.after.Hosts) == 0; {
	case ch.after.Stack != "" && (ch.tenant == ch.after.Stack || named[ch.after.Stack]):
		ch.add("", spec.Source{}, "Give this one another name.", "the fleet has a stack %s already", ch.after.Stack)
	case hostless && ch.tenant != "" && (guests[ch.tenant] || ch.after.Stack == ""):
		ch.add("", spec.Source{}, "Apply the folder that has the hosts first.", "the fleet has no hosts")
	case hostless && ch.tenant == "" && len(guests) > 0:
		ch.add("", spec.Source{}, "Run novaplan destroy in their folders first.",
			"the hosts can't go while other stacks have instances or volumes: %s",
			phrase.List(slices.Sorted(maps.Keys(guests)), maxListed))
	}
}

// checkReferences allows the part to refer to blocks of others only if they are shared. It doesn't tell whether a block
// that isn't shared exists.
func (ch *change) checkReferences() {
	reported := map[spec.Address]bool{}
	refuse := func(user spec.Address, at spec.Source, to spec.Address) {
		if to != "" && !ch.owns(to) && !ch.shared[to] && !reported[to] {
			reported[to] = true
			ch.add(user, at, "Declare it in this folder, or have its owner share it.",
				"%s refers to %s, which no stack shares", user, to)
		}
	}
	for i := range ch.part.Instances {
		in := &ch.part.Instances[i]
		for _, to := range in.References() {
			refuse(in.Address, in.Source, *to)
		}
		for _, to := range slices.Concat(in.SameHost, in.DifferentHost) {
			refuse(in.Address, in.Source, to)
		}
	}
	for _, d := range ch.part.Dependencies() {
		for _, to := range d.On {
			refuse(d.By[0].Address, d.By[0].Source, to)
		}
	}
	for _, g := range ch.part.SecurityGroups {
		for to := range g.RemoteGroups {
			refuse(g.Address, g.Source, to)
		}
	}
	for _, v := range ch.part.Volumes {
		refuse(v.Address, v.Source, v.Pool)
		refuse(v.Address, v.Source, v.Image)
		refuse(v.Address, v.Source, v.Snapshot)
		refuse(v.Address, v.Source, v.SourceVolume)
		for _, to := range v.Backup.References() {
			refuse(v.Address, v.Source, *to)
		}
	}
	for _, s := range ch.part.Snapshots {
		refuse(s.Address, s.Source, s.Instance)
		refuse(s.Address, s.Source, s.Volume)
	}
}

// checkBlocksInUse refuses to take away, or to turn into something else, a block that other stacks use.
func (ch *change) checkBlocksInUse() {
	users := Users(ch.after, ch.tenant)
	was, is := indexShareable(ch.before), indexShareable(ch.after)
	for network, more := range Users(&spec.Spec{Instances: ch.existing}, ch.tenant) {
		if was.Networks[network] != nil && len(users[network]) == 0 {
			users[network] = more
		}
	}
	for _, a := range slices.Sorted(maps.Keys(users)) {
		by := DescribeUsers(users[a], ch.tenant, ch.after.Stack)
		switch shared, exists := ch.shared[a]; {
		case !exists:
			ch.add(a, spec.Source{}, "Keep it until they use another.", "%s can't go: it is used by %s", a, by)
		case !shared:
			ch.add(a, spec.Source{}, "Share it until they use another.", "%s must stay shared: it is used by %s", a, by)
		case !staysTheSame(a, was, is):
			ch.add(a, spec.Source{}, "Add a new block instead, so that each stack decides when its guests change.",
				"%s can't be changed like this: it is used by %s", a, by)
		}
	}
}

// Users returns, for each block of a stack that other stacks refer to, the blocks that do.
func Users(whole *spec.Spec, tenant string) map[spec.Address][]spec.Address {
	users := map[spec.Address][]spec.Address{}
	note := func(user, to spec.Address) {
		if all := users[to]; to != "" && to.Tenant() == tenant && (len(all) == 0 || all[len(all)-1] != user) {
			users[to] = append(all, user)
		}
	}
	for i := range whole.Instances {
		if in := &whole.Instances[i]; in.Address.Tenant() != tenant {
			for _, to := range in.References() {
				note(in.Address, *to)
			}
		}
	}
	for i := range whole.Volumes {
		if v := &whole.Volumes[i]; v.Address.Tenant() != tenant {
			note(v.Address, v.Pool)
			note(v.Address, v.Image)
			for _, to := range v.Backup.References() {
				note(v.Address, *to)
			}
		}
	}
	for _, g := range whole.SecurityGroups {
		for to := range g.RemoteGroups {
			if g.Address.Tenant() != tenant {
				note(g.Address, to)
			}
		}
	}
	return users
}

// DescribeUsers names the users of a block to its owner. A tenant learns only the names of their stacks.
func DescribeUsers(users []spec.Address, owner, hostStack string) string {
	names := make([]string, len(users))
	for i, a := range users {
		names[i] = string(a)
		if owner != "" {
			names[i] = "stack " + cmp.Or(a.Tenant(), hostStack, spec.DefaultStack)
		}
	}
	return phrase.List(slices.Compact(names), maxListed)
}

// indexShareable indexes the blocks that can be shared, which are few compared with the instances.
func indexShareable(s *spec.Spec) *spec.Index {
	shareable := *s
	shareable.Instances, shareable.Volumes, shareable.Snapshots = nil, nil, nil
	return spec.NewIndex(&shareable)
}

// staysTheSame reports whether an address still means the same thing to guests. Flavors and images are immutable while
// others use them, as in Nova: a change would resize or rebuild their guests.
func staysTheSame(a spec.Address, was, is *spec.Index) bool {
	switch a.Kind() {
	case "zone":
		return bothAre(was.Zones[a], is.Zones[a], func(x, y *spec.Zone) bool { return x.Name == y.Name })
	case "host":
		return bothAre(was.Hosts[a], is.Hosts[a], func(x, y *spec.Host) bool {
			return x.URI == y.URI || x.Name == y.Name && a.Block() == a // The names in a list may follow its indexes.
		})
	case "pool":
		return bothAre(was.Pools[a], is.Pools[a], func(x, y *spec.Pool) bool { return x.Path == y.Path })
	case "network":
		return bothAre(was.Networks[a], is.Networks[a], func(x, y *spec.Network) bool {
			return x.SameNet(y) && x.Unfiltered() == y.Unfiltered()
		})
	case "flavor":
		return bothAre(was.Flavors[a], is.Flavors[a], func(x, y *spec.Flavor) bool {
			return x.VCPUs == y.VCPUs && x.RAM == y.RAM && x.Disk == y.Disk && x.Ephemeral == y.Ephemeral &&
				x.Swap == y.Swap && maps.Equal(x.ExtraSpecs, y.ExtraSpecs)
		})
	case "image":
		return bothAre(was.Images[a], is.Images[a], func(x, y *spec.Image) bool {
			return (x.SameContent(y) || spec.SameWording(x.Wording(), y.Wording())) && x.Format == y.Format &&
				x.Compression == y.Compression && x.MinDisk == y.MinDisk && maps.Equal(x.Properties, y.Properties)
		})
	}
	return true
}

func bothAre[T any](was, is *T, same func(x, y *T) bool) bool {
	return was == nil || is == nil || same(was, is)
}

// checkSharedNames keeps a stack from sharing a block under a name that another stack shares. The host stack may take
// over a name that nobody else relies on, so that a tenant can't reserve names; see Catalog.
func (ch *change) checkSharedNames() {
	taken, before := map[spec.Address]spec.Address{}, map[spec.Address]bool{}
	for a, sharing := range Sharings(ch.before) {
		if block := a.Block(); sharing.Shares(a) && ch.owns(a) {
			before[block] = true
		} else if sharing.Shares(a) {
			taken[block.Local()] = block
		}
	}
	for a, sharing := range Sharings(ch.part) {
		if other := taken[a.Block().Local()]; sharing.Shares(a) && other != "" && !before[a.Block()] &&
			(ch.tenant != "" || ch.isUsedByOthers(other)) {
			before[a.Block()] = true // One conflict for a block is enough.
			ch.add(a.Block(), spec.Source{}, "Give it another name, or write shared = false.",
				"%s can't be shared: stack %s shares a %s", a.Block(), ch.ownerOf(other), other.Local())
		}
	}
}

// isUsedByOthers reports whether a stack refers to an element of another's block.
func (ch *change) isUsedByOthers(block spec.Address) bool {
	for a := range Users(ch.before, block.Tenant()) {
		if a.Block() == block {
			return true
		}
	}
	return false
}

// checkSegments gives each bridge and libvirt network to one stack. Addresses are assigned by network, so two networks
// on one segment would hand out the same ones, and each stack's guests could read the other's traffic.
func (ch *change) checkSegments() {
	owners := map[string]spec.Address{}
	for i := range ch.after.Networks {
		if n := &ch.after.Networks[i]; !ch.owns(n.Address) {
			for _, s := range segmentsOf(n, ch.after.Hosts) {
				if other := owners[s]; ch.tenant == "" && other != "" && other.Tenant() != n.Address.Tenant() {
					ch.add("", spec.Source{}, "Map their physical networks to different bridges.",
						"%s and %s can't both be on %s", other, n.Address, s)
					return
				}
				owners[s] = n.Address
			}
		}
	}
	for i := range ch.part.Networks {
		n := &ch.part.Networks[i]
		for _, s := range segmentsOf(n, ch.after.Hosts) {
			if other := owners[s]; other != "" {
				ch.add(n.Address, n.Source, "Use that stack's network, if it shares it, or another segment.",
					"%s can't be on %s: stack %s has a network there", n.Address, s, ch.ownerOf(other))
				break
			}
		}
	}
}

// segmentsOf names what a network is attached to, on any host.
func segmentsOf(n *spec.Network, hosts []spec.Host) []string {
	switch {
	case n.SegmentationID != 0: // It shares its bridge, and the record keeps VLANs apart.
		return nil
	case n.Bridge != "":
		return []string{"bridge " + n.Bridge}
	case n.LibvirtNetwork != "":
		return []string{"libvirt network " + n.LibvirtNetwork}
	case n.Macvtap != "":
		return []string{"device " + n.Macvtap}
	}
	segments := []string{"physical network " + n.PhysicalNetwork}
	for i := range hosts {
		if bridge := hosts[i].BridgeMappings[n.PhysicalNetwork]; bridge != "" {
			segments = append(segments, "bridge "+bridge)
		}
	}
	return slices.Compact(segments)
}

// checkMACs refuses hardware addresses that another stack has written.
func (ch *change) checkMACs() {
	taken := map[string]bool{}
	for i := range ch.after.Instances {
		if in := &ch.after.Instances[i]; !ch.owns(in.Address) {
			for _, n := range in.NICs {
				taken[strings.ToLower(n.MAC)] = n.MAC != ""
			}
		}
	}
	for i := range ch.part.Instances {
		in := &ch.part.Instances[i]
		for _, n := range in.NICs {
			if taken[strings.ToLower(n.MAC)] {
				ch.add(in.Address, in.Source, "Choose another, or remove mac.",
					"%s can't have MAC %s: a guest of another stack has it", in.Address, n.MAC)
			}
		}
	}
}

// checkDiskSizes refuses, under a disk quota, new root disks that are as large as their image. That size is known only
// once the disk exists.
func (ch *change) checkDiskSizes() {
	q := ch.after.QuotaOf(ch.tenant).Over(ch.after.QuotaOf(spec.AllTenants))
	if _, limited := q.Limit(spec.QuotaDisk); !limited || ch.tenant == "" {
		return
	}
	is, had := indexShareable(ch.after), map[[3]spec.Address]bool{}
	for i := range ch.before.Instances {
		in := &ch.before.Instances[i]
		had[[3]spec.Address{in.Address, in.Flavor, in.Image}] = true
	}
	for i := range ch.part.Instances {
		in := &ch.part.Instances[i]
		f := is.Flavors[in.Flavor]
		if f != nil && f.Disk == 0 && in.BootVolume() == "" && !had[[3]spec.Address{in.Address, in.Flavor, in.Image}] {
			sized, advice := in.Flavor, "Use a flavor that sets disk."
			if sized.IsDerived() {
				sized, advice = in.Address, `Write one into its block, such as disk = "20GiB".`
			}
			ch.add(in.Address, in.Source, advice,
				"%s has no disk size, which the quota of stack %s needs", sized, ch.tenant)
			return
		}
	}
}
