package takeover

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// recordedAddresses returns the addresses of the record's guests and volumes by their UUIDs, and of its snapshots by
// their paths. They outrank those on the hosts: an old record has the spec from before a rename too, so the next plan
// makes up for it, whereas two addresses for one file would have the plan delete one.
func recordedAddresses(st state.State) map[string]spec.Address {
	all := map[string]spec.Address{}
	for _, s := range st.Shelved.All() {
		all[s.Instance.UUID] = s.Instance.Address
	}
	for _, in := range st.Instances.All() {
		all[in.UUID] = in.Address
	}
	for _, v := range st.Volumes.All() {
		all[v.UUID] = v.Address
	}
	for _, s := range st.Snapshots.All() {
		all[s.AllParts()[0].Key()] = s.Address
	}
	return all
}

// useRecordedAddress gives a label's subject the address that the record has for it.
func (t *takeover) useRecordedAddress(l *foundLabel) {
	switch {
	case l.Snapshot != nil:
		l.Snapshot.Address = cmp.Or(t.addresses[l.Snapshot.AllParts()[0].Key()], l.Snapshot.Address)
	case l.Shelved != nil:
		l.Shelved.Instance.Address = cmp.Or(t.addresses[l.Shelved.Instance.UUID], l.Shelved.Instance.Address)
	case l.Volume != nil:
		l.Volume.Address = cmp.Or(t.addresses[l.Volume.UUID], l.Volume.Address)
	}
}

// renameAttachedVolumes gives the volumes of the found instances their present addresses. A rename of a volume
// rewrites its label, while the stamp of its guest keeps the old address until the domain is next defined.
func (t *takeover) renameAttachedVolumes() {
	labelled := map[string][]spec.Address{} // by UUID
	choices := map[string][]spec.Address{}  // likewise, the best first
	for _, l := range t.sortedLabels() {
		if v := l.Volume; v != nil && t.findTrash(l, false) == nil {
			labelled[v.UUID] = append(labelled[v.UUID], v.Address)
			choices[v.UUID] = []spec.Address{v.Address}
		}
	}
	for _, v := range t.st.Volumes.All() {
		choices[v.UUID] = []spec.Address{v.Address}
	}
	blocks := spec.NewIndex(t.spec).Instances
	for _, uuid := range t.sortedUUIDs() {
		in := t.found[uuid].inst
		for _, d := range in.AttachedVolumes() {
			choices[d.Volume.UUID] = t.rankAddresses(d.Volume, labelled[d.Volume.UUID], blocks[in.Address])
		}
	}
	dropContested(choices)
	for _, f := range t.found {
		f.inst.Disks = slices.Clone(f.inst.Disks)
		for i := range f.inst.Disks {
			if d := &f.inst.Disks[i]; d.IsVolume() {
				d.Volume.Address = choices[d.Volume.UUID][0]
			}
		}
	}
}

// rankAddresses returns the addresses that a volume in a stamp may have, the likeliest first and the stamp's last. The
// label goes first, unless the guest's block, which may be nil, attaches only the stamp's address: the domain was then
// defined again before the label was rewritten.
func (t *takeover) rankAddresses(stamped state.Attached, labelled []spec.Address, block *spec.Instance) []spec.Address {
	if recorded := t.addresses[stamped.UUID]; recorded != "" {
		return []spec.Address{recorded, stamped.Address}
	}
	all := slices.DeleteFunc(append(slices.Clone(labelled), stamped.Address), func(a spec.Address) bool {
		return a.Tenant() != stamped.Address.Tenant()
	})
	wanted := slices.IndexFunc(all, func(a spec.Address) bool {
		return block != nil && slices.ContainsFunc(block.Attach, func(at spec.Attach) bool { return at.Volume == a })
	})
	if wanted > 0 {
		return slices.Insert(all, 0, all[wanted])
	}
	return all
}

// renameNetworks corrects the NICs whose network has passed its address on to another, as in a swap. Such a NIC has an
// IP address of the network that its block names, and not of the one in the stamp. A network whose address has just
// ended is left to the planner, which sees the blocks of tenants too.
func (t *takeover) renameNetworks() {
	index := spec.NewIndex(t.spec)
	isIn := func(nic state.NIC, network spec.Address) bool {
		n := index.Networks[network]
		if n == nil {
			return false
		}
		ip, noIP := netip.ParseAddr(nic.IP)
		subnet, noSubnet := netip.ParsePrefix(n.CIDR)
		return noIP == nil && noSubnet == nil && subnet.Contains(ip)
	}
	for _, f := range t.found {
		block := index.Instances[f.inst.Address]
		if block == nil || t.recorded[f.inst.UUID] != nil || len(block.NICs) != len(f.inst.NICs) {
			continue
		}
		for i, nic := range f.inst.NICs {
			wanted := block.NICs[i].Network
			if index.Networks[nic.Network] != nil && !isIn(nic, nic.Network) && isIn(nic, wanted) {
				f.inst.NICs[i].Network = wanted
			}
		}
	}
}

// dropContested removes a volume's first choice of an address while it is another volume's too. The last one stays.
func dropContested(choices map[string][]spec.Address) {
	uuids := slices.Sorted(maps.Keys(choices))
	for again := true; again; {
		again = false
		claims := map[spec.Address]int{}
		for _, list := range choices {
			claims[list[0]]++
		}
		for _, uuid := range uuids {
			if list := choices[uuid]; len(list) > 1 && claims[list[0]] > 1 {
				choices[uuid], again = list[1:], true
			}
		}
	}
}
