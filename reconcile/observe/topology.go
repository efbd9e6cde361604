package observe

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// NeedsTopology reports whether the applied spec or a proposed one, which may be nil, offers or asks for hardware.
func NeedsTopology(st state.State, proposed *spec.Spec) bool {
	return proposed != nil && usesHardware(proposed) || st.Desired != nil && usesHardware(st.Desired.Spec)
}

func usesHardware(s *spec.Spec) bool {
	for i := range s.Instances {
		if hardware.Asks(nil, s.Instances[i].Properties) {
			return true
		}
	}
	return slices.ContainsFunc(s.Hosts, func(h spec.Host) bool { return !h.Hardware.IsZero() }) ||
		slices.ContainsFunc(s.Flavors, func(f spec.Flavor) bool { return hardware.Asks(f.ExtraSpecs, nil) }) ||
		slices.ContainsFunc(s.Images, func(image spec.Image) bool { return hardware.Asks(nil, image.Properties) })
}

// readTopology fills in the host's cells and listed devices, and marks what domains hold without an assignment. A
// recorded topology is kept up to date, because guests may still hold parts of it.
func (ob Observer) readTopology(
	ctx context.Context, v *visit, reported *hardware.Topology, domains []hypervisor.Domain, inv *state.Inventory,
) (err error) {
	var recorded *hardware.Topology
	if before := ob.Recorded(v.block.Address); before != nil {
		recorded = before.Topology
	}
	if reported == nil || recorded == nil && !ob.Topology {
		return nil
	}
	t := &hardware.Topology{Cells: slices.Clone(reported.Cells)}
	for i := range t.Cells {
		t.Cells[i].Pages = slices.Clone(t.Cells[i].Pages)
	}
	dedicated := hardware.NewOffer(reported, v.block.Hardware).Dedicated
	var taken []string
	for i := range domains {
		b := ob.unassigned(&domains[i])
		pinned := b.Pinned.Intersect(dedicated)
		t.ForeignCPUs, taken = t.ForeignCPUs.Union(pinned), append(taken, b.Devices...)
		if hugeMiB := takePages(t, b.Pages); ob.isForeign(&domains[i]) { // Nothing counts twice.
			inv.Foreign.VCPUs -= len(pinned)
			inv.Foreign.MemoryMiB -= hugeMiB
		}
	}
	t.Devices, err = readDevices(ctx, v, recorded, taken)
	inv.Topology = t
	return err
}

// unassigned returns what a domain holds apart from an assignment. One that novaplan wrote has only what its xml_patch
// added.
func (ob Observer) unassigned(d *hypervisor.Domain) (b hypervisor.Binding) {
	if d.Binding == nil {
		return b
	}
	if ob.isForeign(d) || d.Stamp.Adopted {
		return *d.Binding
	}
	var stamped state.Instance // During a move, the record has the assignment of the other host.
	if in, ok := ob.Adoptions.record.Instances.Get(d.Stamp.Address); !ok || len(in.Setup.OrNone().Patch) == 0 ||
		json.Unmarshal([]byte(d.Stamp.Record), &stamped) != nil {
		return b
	}
	if stamped.Setup.PinsCPUs() {
		b.Pinned = d.Binding.Pinned.Without(stamped.Assignment.HeldCPUs())
	}
	if stamped.Assignment.HugeMiB() == 0 {
		b.Pages = d.Binding.Pages
	}
	assigned := hypervisor.Pinning{Assignment: stamped.Assignment}.Devices()
	b.Devices = slices.DeleteFunc(slices.Clone(d.Binding.Devices), func(a string) bool {
		return slices.Contains(assigned, a)
	})
	return b
}

// unrecordedAssignment returns the hardware in the stamp of a domain of ours, unless the record accounts for it.
func (ob Observer) unrecordedAssignment(host spec.Address, d *hypervisor.Domain) *hardware.Assignment {
	if d.Binding == nil {
		return nil
	}
	in, ok := ob.Adoptions.record.Instances.Get(d.Stamp.Address)
	if !ok || in.UUID != d.UUID {
		in = ob.Adoptions.recorded(host, d.UUID) // A stamp keeps its address after a rename.
	}
	if in != nil && in.Generation >= d.Stamp.Generation {
		return nil
	}
	var stamped state.Instance
	if json.Unmarshal([]byte(d.Stamp.Record), &stamped) != nil {
		return nil
	}
	return hardware.Union(stamped.Assignments())
}

// takePages marks a domain's huge pages as foreign in every pool from which they may come. It returns the memory for
// which there is such a pool.
func takePages(t *hardware.Topology, all []hypervisor.BoundPages) (mib int64) {
	for _, p := range all {
		var found int64
		for _, cell := range t.Cells {
			for i := 1; i < len(cell.Pages) && (p.Cells == nil || slices.Contains(p.Cells, cell.ID)); i++ {
				if pool := &cell.Pages[i]; pool.Total > 0 && (p.SizeKiB == 0 || p.SizeKiB == pool.SizeKiB) {
					pool.Foreign = min(pool.Total, pool.Foreign+(p.MemoryMiB<<10+pool.SizeKiB-1)/pool.SizeKiB)
					found = p.MemoryMiB
				}
			}
		}
		mib += found
	}
	return mib
}

// readDevices returns the devices that the host's block lists. One counts as foreign if it can't be separated from a
// taken one. Devices don't vanish with the subdriver that lists them, so the recorded ones stand in then.
func readDevices(
	ctx context.Context, v *visit, recorded *hardware.Topology, taken []string,
) (listed []hardware.Device, _ error) {
	surveyor, ok := hypervisor.As[hypervisor.HardwareSurveyor](v.conn)
	if !ok || len(v.block.Hardware.DeviceSpecs) == 0 {
		return nil, nil
	}
	all, err := surveyor.ListDevices(ctx)
	switch {
	case isUnresponsive(err) && hypervisor.FailedSubdriver(err) != hypervisor.SubdriverNodeDev:
		return nil, err
	case err != nil && recorded != nil:
		all = recorded.Devices
	}
	for _, d := range all {
		if v.block.Hardware.Lists(d) {
			d.Foreign = d.Foreign || slices.ContainsFunc(all, func(other hardware.Device) bool {
				return areInseparable(d, other) && slices.Contains(taken, other.Address)
			})
			listed = append(listed, d)
		}
	}
	return listed, nil
}

func areInseparable(a, b hardware.Device) bool {
	return a.Address == b.Address || a.Parent == b.Address || a.Address == b.Parent ||
		a.IOMMUGroup == b.IOMMUGroup && a.IOMMUGroup != hardware.Unknown
}
