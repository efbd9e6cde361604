package operation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// roomyStamp is the size up to which the record in a stamp includes member rules. Drivers take 16 KiB.
const roomyStamp = 12 << 10

// Stamp returns the metadata to write into an instance's domain. It includes the whole instance, so that a lost record
// can be rebuilt from the hosts.
func Stamp(st state.State, inst *state.Instance, request string) (hypervisor.Stamp, error) {
	if inst.Found != nil { // The domain is that document. After a takeover it is read again.
		inst = new(*inst)
		inst.Found = &state.Found{Digest: inst.Found.Digest}
	}
	if inst.Setback != nil || inst.RecordedStop != nil || inst.Layers != nil || inst.PCI != nil || inst.NetworkEdited != 0 {
		inst = new(*inst) // The domain has PCI, and nothing would take the others out again.
		inst.Setback, inst.RecordedStop, inst.Layers, inst.PCI, inst.NetworkEdited = nil, nil, nil, nil, 0
	}
	record, err := json.Marshal(inst)
	if s := inst.Security; len(record) > roomyStamp && s != nil && len(s.MemberRules) > 0 {
		inst = new(*inst) // After a takeover, the first plan finds the members again.
		inst.Security = &state.Security{Closed: s.Closed, Rules: s.Rules, Unsure: true}
		record, err = json.Marshal(inst)
	}
	if err != nil {
		return hypervisor.Stamp{}, fmt.Errorf("stamp of %s: %w", inst.Address, err)
	}
	return hypervisor.Stamp{
		Cluster: st.ClusterID, Fleet: st.Fleet, Stack: inst.Stack, Address: string(inst.Address),
		Instance: inst.UUID, Generation: inst.Generation, Request: request, Record: string(record),
		Adopted: inst.Found != nil,
	}, nil
}

// DecodeStamp returns the instance that a stamp contains.
func DecodeStamp(s hypervisor.Stamp) (*state.Instance, error) {
	var inst state.Instance
	if err := json.Unmarshal([]byte(s.Record), &inst); err != nil {
		return nil, fmt.Errorf("stamp of %s: %w", s.Address, err)
	}
	if inst.UUID != s.Instance || string(inst.Address) != s.Address {
		return nil, fmt.Errorf("stamp of %s contradicts itself: its record is of %s, %s",
			s.Address, inst.Address, inst.UUID)
	}
	inst.Generation = s.Generation
	return &inst, nil
}

// stamp returns the stamp for inst, with the request ID of this operation.
func (r *Runner) stamp(inst *state.Instance) (hypervisor.Stamp, error) {
	inst = r.env.Record.State().Stamped(inst, r.wantedImage(inst.Image))
	return Stamp(state.State{ClusterID: r.cluster, Fleet: r.fleet}, inst, r.op.Request)
}

// definition returns the domain definition of inst on its host. Every boot redefines the domain, so the parts that
// come from the spec instead of inst (image properties, hot-plug limits, the display) apply from the next start.
func (r *Runner) definition(inst *state.Instance) (hypervisor.Definition, error) {
	stamp, err := r.stamp(inst)
	if err != nil {
		return hypervisor.Definition{}, err
	}
	nics, err := r.nics(inst, inst.Host)
	if err != nil {
		return hypervisor.Definition{}, err
	}
	properties := r.imageProperties(inst)
	size := inst.Nominal() // inst.Size may reserve more memory and vCPUs.
	topology, err := spec.TopologyOf(properties, size.VCPUs)
	if err != nil {
		return hypervisor.Definition{}, fmt.Errorf("%w: %s: %w", ErrInvalid, inst.Image, err)
	}
	flavor := r.desired.Index.FlavorOfGuest(inst.Address, inst.Flavor)
	if topology == (spec.Topology{}) { // The layout of an edited flavor may not fit until the guest is resized.
		topology, _ = flavor.Topology(size.VCPUs)
	}
	return hypervisor.Definition{
		UUID: inst.UUID, Name: inst.Domain, Stamp: stamp, Pinning: r.pinning(inst),
		VirtType: inst.VirtType, Arch: inst.Arch, Machine: inst.Machine, CPU: inst.CPU,
		VCPUs: size.VCPUs, Topology: hypervisor.Topology(topology), MemoryMiB: size.MemoryMiB,
		Most: r.hotplugLimits(inst), Disks: r.domainDisks(inst), NICs: nics, Properties: properties,
		SPICE: r.servesSPICE(inst, properties), Found: foundDocument(inst), Tuning: inst.Setup.OrNone().Tuning,
		Renames: append(r.restoredFiles(inst), r.formerFiles(inst)...), DropMACs: r.droppedMACs(inst),
		NewHardware: inst.HasNewHardware(), PCI: r.knownPCI(inst),
		SCSITargets: inst.HardwareVersion >= state.HardwareSCSITargets,
		AnySockets:  topology.Threads > 0 && spec.LeavesSockets(properties, flavor),
		CPUChoice:   inst.CPUChoice(flavor), SMBIOSUUID: inst.Setup.OrNone().SMBIOSUUID,
		Devices: inst.Setup.OrNone().Devices,
	}, nil
}

func foundDocument(inst *state.Instance) []byte {
	if inst.Found == nil {
		return nil
	}
	return inst.Found.Document
}

// formerFiles returns renames from the former paths of an adopted guest's disks to their paths in inst, if the
// operation defines the guest from the record's document. That names the former files until the domain is inspected
// again.
func (r *Runner) formerFiles(inst *state.Instance) (renames []hypervisor.DiskRename) {
	recorded, err := r.recordedInstance()
	if err != nil || inst.Found == nil ||
		r.op.Action != state.RecreateDomain && r.op.Action != state.Create && !r.op.Kind.FromDead() {
		return nil
	}
	lineages := map[string][]string{} // the files in the trash, by the first path of their disk
	for _, trash := range r.env.Record.State().Trash.All() {
		if trash.UUID == inst.UUID {
			for _, d := range trash.Files() {
				first := cmp.Or(d.FirstPath, d.Path)
				lineages[first] = append(lineages[first], d.Path)
			}
		}
	}
	for i, d := range recorded.Disks[:min(len(recorded.Disks), len(inst.Disks))] {
		files := append(lineages[d.FirstPath], d.FirstPath, d.Documented)
		for _, file := range slices.Compact(slices.Sorted(slices.Values(files))) {
			if file != "" && file != d.Path && file != inst.Disks[i].Path {
				renames = append(renames, renameTo(file, inst.Disks[i]))
			}
		}
	}
	return renames
}

// servesSPICE reports whether inst asks for SPICE and its host has it. A guest that is already on a host without SPICE
// must still be able to start; plans warn about it.
func (r *Runner) servesSPICE(inst *state.Instance, properties map[string]string) bool {
	want := r.desired.Index.Instances[inst.Address]
	if want == nil || !want.Display.WantsSPICE(properties) {
		return false
	}
	var capability string
	if h, ok := r.env.Record.State().Hosts.Get(string(inst.Host)); ok {
		capability = h.Inventory.Capabilities[spec.CapabilitySPICE]
	}
	if h := r.desired.Index.Hosts[inst.Host]; h != nil {
		capability = cmp.Or(h.Capabilities[spec.CapabilitySPICE], capability)
	}
	return capability != "false"
}

// hotplugLimits returns the size up to which the flavor lets a running guest grow.
func (r *Runner) hotplugLimits(inst *state.Instance) hypervisor.HotplugLimits {
	if f := r.desired.Index.FlavorOfGuest(inst.Address, inst.Flavor); f != nil && !r.pinning(inst).HasCells() {
		return hypervisor.HotplugLimits{VCPUs: f.MaxVCPUs, MemoryMiB: int64(f.MaxRAM)}
	}
	return hypervisor.HotplugLimits{}
}

func (r *Runner) domainDisks(inst *state.Instance) []hypervisor.Disk {
	disks := make([]hypervisor.Disk, 0, len(inst.Disks))
	for _, d := range disksInDeviceOrder(inst) {
		role := hypervisor.DiskRole(d.Role)
		uncached := slices.ContainsFunc(r.desired.Spec.Pools, func(p spec.Pool) bool {
			return p.Cache == spec.CacheNone && spec.CanonicalPath(p.Path) == spec.CanonicalPath(inst.PoolOf(d).Dir())
		})
		if d.IsVolume() {
			_, isTuned := inst.Setup.LimitsOf(d.Volume.Address)
			disks = append(disks, hypervisor.Disk{
				Path: d.Path, Format: d.Format, Role: role, Shared: d.Volume.Pool.Shared,
				Slot: d.Volume.Slot, Serial: d.Volume.Serial, Uncached: uncached, LaidOut: inst.HasNewHardware(),
				Boot: d.Volume.Boot, ReadOnly: d.Volume.ReadOnly, Limits: limitsOf(inst, d), Bus: d.Volume.Bus,
				Tuned: isTuned,
			})
			continue
		}
		disks = append(disks, hypervisor.Disk{
			Path: d.Path, Format: d.Format, Role: role, Limits: limitsOf(inst, d),
			ReadOnly: role == hypervisor.DiskConfig, CDROM: d.CDROM, Uncached: uncached,
			Ignition: d.Layout == spec.Ignition,
			Shared:   inst.Pool.Shared && !inst.IsLooseDrive(d),
		})
	}
	return disks
}

// disksInDeviceOrder returns an instance's own disks and then its volumes. A boot volume stands in for the root.
func disksInDeviceOrder(inst *state.Instance) []state.Disk {
	rank := func(d state.Disk) int {
		return slices.Index([]bool{d.Role == state.DiskRescue, d.Volume.Boot, !d.IsVolume(), true}, true)
	}
	return slices.SortedStableFunc(slices.Values(inst.Disks), func(a, b state.Disk) int { return rank(a) - rank(b) })
}

func (r *Runner) imageProperties(inst *state.Instance) map[string]string {
	return inst.PropertiesWith(r.wantedImage(inst.Image))
}

// nics returns the interfaces of inst with the bridges or networks that they use on a host.
func (r *Runner) nics(inst *state.Instance, host spec.Address) ([]hypervisor.NIC, error) {
	nics, err := NICsOf(r.desired, inst, host)
	for i := range nics {
		if r.changesLink(nics[i].MAC) {
			nics[i].Link = cmp.Or(nics[i].Link, hypervisor.LinkUp)
		}
	}
	return nics, err
}

// NICsOf returns the NICs that an instance's domain gets on a host, with their filters.
func NICsOf(desired *state.Desired, inst *state.Instance, host spec.Address) ([]hypervisor.NIC, error) {
	var nics []hypervisor.NIC
	for _, n := range inst.NICs {
		network := desired.Index.Networks[n.Network]
		if network == nil {
			return nil, fmt.Errorf("%w: %s of %s is not in the spec any more", ErrInvalid, n.Network, inst.Address)
		}
		if n.SegmentationID != network.SegmentationID {
			return nil, fmt.Errorf("%w: %s of %s is another VLAN now", ErrInvalid, n.Network, inst.Address)
		}
		kind, source, err := NetworkSource(network, desired.Index.Hosts[host])
		if err != nil {
			return nil, err
		}
		filter, err := filterOf(inst, n)
		if err != nil {
			return nil, err
		}
		if on := network.Unfiltered(); on != "" && filter != nil {
			if filter.Closed {
				return nil, fmt.Errorf("%w: %s is on %s, where the security groups of %s would have no effect",
					ErrInvalid, n.Network, on, inst.Address)
			}
			filter = nil
		}
		nics = append(nics, hypervisor.NIC{
			MAC: n.MAC, Kind: kind, Source: source, Model: n.Model, MTU: network.MTU, Filter: filter,
			Mode: network.Mode(), VLAN: n.Tag(), GuestMulticast: network.NeedsGuestMulticast(), Slot: n.Slot,
		})
		if n.Disconnected {
			nics[len(nics)-1].Link = hypervisor.LinkDown
		}
	}
	return nics, nil
}

// NetworkSource returns the bridge, libvirt network or device that a NIC of network n uses on a host.
func NetworkSource(n *spec.Network, host *spec.Host) (hypervisor.NetworkKind, string, error) {
	kind := hypervisor.NetworkBridge
	if n.OpenVSwitch {
		kind = hypervisor.NetworkOVS
	}
	switch {
	case n.Macvtap != "":
		return hypervisor.NetworkMacvtap, n.Macvtap, nil
	case n.LibvirtNetwork != "":
		return hypervisor.NetworkLibvirt, n.LibvirtNetwork, nil
	case n.Bridge != "":
		return kind, n.Bridge, nil
	case host == nil:
		return "", "", fmt.Errorf("network %s: the host is not in the spec any more", n.Name)
	}
	bridge, ok := host.BridgeMappings[n.PhysicalNetwork]
	if !ok {
		return "", "", fmt.Errorf("network %s: host %s has no bridge_mappings entry %q",
			n.Name, host.Name, n.PhysicalNetwork)
	}
	return kind, bridge, nil
}
