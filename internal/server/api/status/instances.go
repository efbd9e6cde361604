package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// describeInstances lists the instances of the spec in spec order, then those that only the record has.
func (v *fleetView) describeInstances() []wire.Instance {
	out := make([]wire.Instance, 0, cmp.Or(len(v.opts.Only), len(v.desired.Spec.Instances)))
	for i := range v.desired.Spec.Instances {
		want := &v.desired.Spec.Instances[i]
		if v.opts.omits(want.Address) {
			continue
		}
		have, placed := v.st.Instances.Get(string(want.Address))
		if s, shelved := v.st.Shelved.Get(string(want.Address)); shelved && !placed {
			out = append(out, v.describeShelved(want, s))
			continue
		}
		out = append(out, v.describeInstance(want, have))
	}
	for address, have := range v.st.Instances.All() {
		if a := spec.Address(address); !v.opts.omits(a) && v.desired.Index.Instances[a] == nil {
			out = append(out, v.describeInstance(nil, have))
			v.noteOwner(&out[len(out)-1])
		}
	}
	for address, s := range v.st.Shelved.All() {
		if a := spec.Address(address); !v.opts.omits(a) && v.desired.Index.Instances[a] == nil {
			out = append(out, v.describeShelved(nil, s))
		}
	}
	return slices.AppendSeq(out, v.failedServers())
}

// describeShelved describes a shelved instance, which is on no host.
func (v *fleetView) describeShelved(want *spec.Instance, s *state.Shelved) wire.Instance {
	out := v.describeInstance(want, &s.Instance)
	out.Host, out.HostName, out.Domain, out.State, out.Hardware = "", "", "", string(spec.Shelved), nil
	out.Replica = nil
	out.Note = "since " + s.At.UTC().Format("2006-01-02 15:04")
	if len(s.Images) > 0 {
		out.Note += ", images in " + s.Pool.Dir()
	}
	if s.Replica != nil {
		out.Note += " of " + v.hostName(s.Host) + " and " + v.hostName(s.Replica.Host)
	} else if s.IsLocal() {
		out.Note += " of " + v.hostName(s.Host) + " only"
	}
	return out
}

func (v *fleetView) describeInstance(want *spec.Instance, have *state.Instance) wire.Instance {
	out := wire.Instance{State: "absent", Wanted: "absent", Addresses: []string{}, NICs: []wire.NIC{}}
	if want != nil {
		out.Address, out.Name, out.Wanted, out.Flavor = string(want.Address), want.Name,
			string(have.WantedPower(want)), string(want.Flavor)
		out.Image, out.Metadata = string(want.Image), withoutLogins(want.ShownMetadata())
		if f := v.desired.Index.Flavors[want.Flavor]; f != nil {
			out.VCPUs, out.MemoryMiB, out.DiskMiB = f.VCPUs, int64(f.RAM), int64(f.Disk)
		}
		out.BootVolume = string(want.BootVolume())
		if out.BootVolume != "" {
			out.DiskMiB = 0
		}
	}
	if have == nil {
		return out
	}
	out.Address, out.Name, out.Flavor = string(have.Address), nameInForce(v.st, have), string(have.Flavor)
	if out.Name != have.Name {
		out.BootName = have.Name
	}
	out.Image, out.Adopted, out.Hardware = string(have.Image), have.Found != nil, describeHardware(have.Assignment)
	if len(have.Disks) > 0 {
		out.BootVolume = string(have.BootVolume())
	}
	for i := range have.Disks {
		if d := &have.Disks[i]; d.Role == "root" || d.IsVolume() && d.Volume.Boot {
			out.RootDisk = d.Path
		}
	}
	out.Outdated, out.RebuildObjection = v.findOutdated(have)
	size := have.Nominal()
	out.VCPUs, out.MemoryMiB, out.DiskMiB = size.VCPUs, size.MemoryMiB, have.Size.TotalDiskMiB()
	out.Host, out.HostName, out.UUID, out.Domain, out.Note = string(have.Host), v.hostName(have.Host), have.UUID,
		have.Domain, have.Why
	for _, nic := range have.NICs {
		out.NICs = append(out.NICs, wire.NIC{
			Name: nic.Name, Network: string(nic.Network), MAC: nic.MAC, IP: nic.IP, IPv6: nic.IPv6, VLAN: nic.Tag(),
			ExtraIPs: nic.Extra, Disconnected: nic.Disconnected, Untold: v.isUntold(want, have, nic),
		})
		out.Addresses = slices.AppendSeq(out.Addresses, nic.IPs)
	}
	out.State, out.Locked = v.observedState(have), lockReason(v.st, have.Address)
	v.showActualHost(&out, have)
	if p, ok := v.domains[have.UUID]; ok && p.domain.Hangs() {
		out.Note = cmp.Or(out.Note, "its QEMU doesn't answer")
	}
	out.Note = cmp.Or(out.Note, v.otherDisksNote(have), v.drainObstacle(have, out.State), v.fencedNote(have, out.State))
	if want != nil && have.Kept != nil && out.Note == "" {
		action, at := planner.EndOfWindow(want, have)
		when := "itself at"
		if !v.opts.Continuous {
			when = "with the first apply after"
		}
		what := "resized from " + have.Kept.Flavor.Short()
		if source := have.KeptSource(); source != nil {
			what = "migrated from " + v.hostName(source.Host)
		}
		out.Note = fmt.Sprintf("%s: confirm or revert; %ss %s %s",
			what, action, when, at.UTC().Format("2006-01-02 15:04"))
	}
	if o := have.DeviceObstacle(); o != nil && out.Note == "" && out.State != string(spec.Stopped) {
		out.Note = o.String()
	}
	for _, o := range planner.StartObstacles(v.st, v.observed, have) {
		out.StartObstacles = append(out.StartObstacles,
			wire.StartObstacle{Subject: o.Subject, Problem: o.Problem(), Remedy: o.Cure, Ignored: o.IsIgnoredBy(want)})
	}
	showRecordedStop(&out, have.RecordedStop)
	out.Replica = v.describeReplica(want, have)
	return out
}

// showRecordedStop adds a stop, which may be nil, and says so if the guest isn't seen to be off.
func showRecordedStop(out *wire.Instance, stop *state.RecordedStop) {
	if stop == nil {
		return
	}
	out.RecordedStop = &wire.RecordedStop{By: stop.By, Reason: stop.Reason, At: stop.At, Fleet: stop.Fleet}
	note := stop.String()
	if !slices.Contains([]string{string(spec.Stopped), string(spec.Suspended), "crashed"}, out.State) {
		note += "; not known to be off"
	}
	if out.Note != "" {
		note += "; " + out.Note
	}
	out.Note = note
}

// nameInForce returns the name that the applied spec gives a guest. The record has the one of its first boot, which
// only a rebuild changes. Unapplied files don't count, because they may give the address to another guest.
func nameInForce(st state.State, in *state.Instance) string {
	if st.Desired != nil {
		if want := st.Desired.Index.Instances[in.Address]; want != nil && want.Name != "" {
			return want.Name
		}
	}
	return in.Name
}

// describeHardware converts an assignment, which may be nil.
func describeHardware(a *hardware.Assignment) *wire.Hardware {
	if a == nil {
		return nil
	}
	out := &wire.Hardware{Summary: a.String(), CPUs: a.HeldCPUs(), HugeMiB: a.HugeMiB()}
	for _, c := range a.Cells {
		out.Cells = append(out.Cells, c.HostCell)
	}
	for _, d := range a.Devices {
		out.Devices = append(out.Devices, d.Address)
	}
	return out
}

// otherDisksNote says that an instance is frozen because its domain has other disks than the record, or returns "".
func (v *fleetView) otherDisksNote(in *state.Instance) string {
	seen, ok := v.domains[in.UUID]
	if !ok || seen.host != in.Host {
		return ""
	}
	others := seen.domain.OtherDisks(v.st, in)
	if len(others) == 0 || v.st.Busy(in.Address) != nil {
		return ""
	}
	if seen.domain.Generation < in.Generation && in.IsOwnFile(others[0].Used) {
		return "" // The observation is from before an operation that replaced the disk.
	}
	return "frozen: its domain has other disks than recorded; " + advise.Resolve(in.Address)
}

// drainObstacle returns the reason why an instance can't leave a draining host, or "".
func (v *fleetView) drainObstacle(in *state.Instance, actual string) string {
	if in.Found == nil {
		return ""
	}
	kind := state.Live
	if actual == string(spec.Stopped) {
		kind = state.Cold
	}
	o := state.Obstacles(in.Found.Obstacles).To(state.AbilitiesFor(state.Migrate, kind, false)...)
	if o == nil || v.st.ModeOf(v.desired.Index.Hosts[in.Host]) != spec.ModeDrain {
		return ""
	}
	return o.String()
}

// lockReason returns the reason why the applied spec locks an instance, or "" if it doesn't.
func lockReason(st state.State, address spec.Address) string {
	if st.Desired == nil {
		return ""
	}
	if in := st.Desired.Index.Instances[address]; in != nil {
		return in.Locked
	}
	return ""
}

// specStateOf translates a domain's power state into the spec's term, so that actual and wanted state can be compared.
func specStateOf(p observed.Power) string {
	switch p {
	case observed.PowerOff:
		return string(spec.Stopped)
	case observed.PowerSaved:
		return string(spec.Suspended)
	}
	return string(p)
}

// observedState returns the state of an instance, as far as it was observed.
func (v *fleetView) observedState(have *state.Instance) string {
	if have.Phase != state.Active {
		return string(have.Phase)
	}
	if p, ok := v.domains[have.UUID]; ok {
		if p.domain.Migrating {
			return "migrating"
		}
		if have.Rescued() && p.domain.Power == observed.PowerRunning {
			return string(spec.Rescued)
		}
		return specStateOf(p.domain.Power)
	}
	if o := v.observed.Hosts[have.Host]; o == nil || !o.Reachable || planner.Replaced(v.st, have.Host, o.Inventory) {
		return "unknown"
	}
	return "missing"
}

// showActualHost corrects the host of an instance that was moved outside novaplan, and warns if it runs on several
// hosts. While an operation works on the instance, the recorded host is shown.
func (v *fleetView) showActualHost(out *wire.Instance, have *state.Instance) {
	seen, ok := v.domains[have.UUID]
	if !ok || v.st.Busy(have.Address) != nil {
		return
	}
	if hosts := v.duplicates[have.UUID]; len(hosts) > 0 {
		var names []string
		for _, h := range hosts {
			names = append(names, v.hostName(h))
		}
		slices.Sort(names)
		out.Note = fmt.Sprintf("it runs on %s at once; %s",
			strings.Join(names, " and on "), advise.Resolve(have.Address))
		return
	}
	if seen.host != have.Host && rankDomain(seen.domain) == rankLive && !v.isSameMachine(seen.host, have.Host) {
		out.Host, out.HostName = string(seen.host), v.hostName(seen.host)
		out.Note = fmt.Sprintf("recorded on %s; %s", v.hostName(have.Host), advise.Resolve(have.Address))
	}
}

// withoutLogins returns labels without the logins of URLs in their values. It copies the map only if there are any.
func withoutLogins(labels map[string]string) map[string]string {
	var clean map[string]string
	for key, value := range labels {
		if shown := spec.WithoutLogins(value); shown != value {
			if clean == nil {
				clean = maps.Clone(labels)
			}
			clean[key] = shown
		}
	}
	if clean == nil {
		return labels
	}
	return clean
}

// findOutdated compares a guest with its block in the applied spec, because another may be unapplied and unsealed.
func (v *fleetView) findOutdated(have *state.Instance) (attributes []string, objection string) {
	d := v.st.Desired
	if d == nil || d.Index.Instances[have.Address] == nil {
		return nil, ""
	}
	want := d.Index.Instances[have.Address]
	if attributes = slices.DeleteFunc(v.outdated.Attributes(have, want), want.Ignores); len(attributes) > 0 {
		objection = planner.Objection(v.st, have, plan.AskRebuild)
	}
	return attributes, objection
}
