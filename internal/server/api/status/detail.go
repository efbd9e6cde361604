package status

import (
	"sort"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Detail describes one instance with its disks. It returns nil if neither the applied spec nor the record has it.
func Detail(st state.State, seen *observed.Fleet, address spec.Address, opts Options) *wire.InstanceDetail {
	v := newFleetView(st, convert.SpecInForce(st), seen)
	v.opts = opts
	out := &wire.InstanceDetail{Block: string(address.Block()), Disks: []wire.Disk{}, Snapshots: []wire.DiskSnapshot{}}
	want := v.desired.Index.Instances[address]
	have, placed := st.Instances.Get(string(address))
	switch shelved, isShelved := st.Shelved.Get(string(address)); {
	case placed:
		out.Instance, out.Created = v.describeInstance(want, have), have.CreatedAt
		out.Disks = convert.Each(have.Disks, func(d *state.Disk) wire.Disk { return v.describeDisk(have, d) })
		out.System = systemOf(have)
		if filter := have.Security; filter != nil {
			out.Closed, out.SecurityRules = filter.Closed, filter.Rules
			for _, nic := range have.NICs {
				if !have.Guards(nic) {
					out.OpenNICs = append(out.OpenNICs, nic.Name)
				}
			}
		}
	case isShelved:
		out.Instance, out.Created = v.describeShelved(want, shelved), shelved.Instance.CreatedAt
	case want != nil:
		out.Instance = v.describeInstance(want, nil)
	default:
		o, ok := st.Objects.Get(string(address))
		if !ok || !isFailed(st, o) {
			return nil
		}
		out.Instance = v.describeFailed(o)
	}
	if want != nil {
		out.Group, out.Source = string(want.Group), wire.Source(want.Source)
		out.SecurityGroups = convert.Each(want.SecurityGroups, func(a *spec.Address) string { return string(*a) })
	}
	if host := v.desired.Index.Hosts[spec.Address(out.Host)]; host != nil {
		out.Zone = v.zones[host.Zone]
	}
	if all, block := st.Unabridged().Desired, address.Block(); all != nil {
		out.Count = sort.Search(len(all.Spec.Instances), func(i int) bool {
			return all.Index.Instances[block.Index(i)] == nil
		})
	}
	if st.OwnedByAPI(address.Tenant()) {
		out.Owner = wire.OwnerAPI
	}
	addInstanceBackups(out, st, address, opts)
	for _, s := range st.Snapshots.All() {
		volume, _ := st.Volumes.Get(string(s.Volume))
		if s.Instance == address || volume != nil && volume.Instance == address && !s.Temporary {
			out.Snapshots = append(out.Snapshots, v.describeSnapshot(s))
		}
	}
	return out
}

func (v *fleetView) describeDisk(in *state.Instance, d *state.Disk) wire.Disk {
	pool := in.PoolOf(*d)
	out := wire.Disk{
		Role: d.Role, Path: d.Path, Format: d.Format, Pool: pool.Dir(), Shared: pool.Shared,
		SizeMiB: (d.Bytes + 1<<20 - 1) >> 20, Volume: string(d.Volume.Address), PoolName: v.poolName(pool.Dir()),
	}
	written := v.observed.Written
	if host := v.observed.Hosts[in.Host]; host != nil && !pool.Shared {
		written = host.Written
	}
	if size, ok := written[d.Path]; ok {
		out.WrittenMiB = &size
	}
	return out
}
