package schedule

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// requestKey holds the attributes that the requests of many instances share.
type requestKey struct {
	flavor, image, pool, zone, host, group, boot spec.Address
	display                                      spec.Display
	properties                                   string // the instance's own
}

// Request returns the requirements that an instance of the spec has of a host.
func (pk *Picker) Request(in *spec.Instance) *placement.Request {
	key := requestKey{in.Flavor, in.Image, in.Pool, in.Zone, in.Host, in.Group, in.BootVolume(), in.Display, ""}
	if len(in.Properties) > 0 {
		key.properties = fmt.Sprintf("%q", in.Properties)
	}
	if in.PatchesTPM() {
		key.properties += " patched"
	}
	proto := pk.templates[key]
	if proto == nil {
		proto = &placement.Request{
			Flavor: pk.given.Index.Flavors[in.Flavor], Image: pk.imageOf(in),
			Size: pk.given.SizeOf(in),
			Host: in.Host, Pool: pk.given.PoolOf(in), Group: pk.given.Index.Groups[in.Group],
		}
		if z := pk.given.Index.Zones[in.Zone]; z != nil {
			proto.Zone = z.Name
		}
		properties := propertiesOf(proto.Image)
		proto.SPICE, proto.Hardware = in.Display.WantsSPICE(properties),
			compat.WantedHardware(in, proto.Flavor, properties, nil)
		needs, _ := pk.given.NeedsOf(in, nil) // guard.CheckNeeds reports a mistake.
		proto.Size, proto.Demand = proto.Size.WithNeeds(needs), placement.NewDemand(needs, nil, nil)
		proto.SparesDevices, proto.CPU.Wanted = pk.hasDevices, proto.Flavor.CPUChoice()
		pk.templates[key] = proto
	}
	r := *proto
	r.Instance, r.Wanted, r.SameHost, r.DifferentHost = in.Address, in, in.SameHost, in.DifferentHost
	if pk.given.Spec.Scheduler.HasOwn() {
		r.Stack = cmp.Or(in.Address.Tenant(), pk.given.Spec.Stack, spec.DefaultStack)
	}
	r.Volumes, r.Filtered = pk.volumes.Needs(in), port.WantsFilters(pk.given, in, nil)
	if in.KeepsForeignHardware() {
		r.Hardware = compat.WantedHardware(in, r.Flavor, propertiesOf(r.Image), in.NICs)
	}
	for _, n := range in.NICs {
		if properties := propertiesOf(r.Image); n.Model != "" || properties["hw_vif_model"] != "" {
			r.Hardware = compat.WantedHardware(in, r.Flavor, properties, in.NICs)
		}
		if network := pk.given.Index.Networks[n.Network]; network != nil {
			r.Networks = append(r.Networks, network)
			r.Tagged = r.Tagged || placement.NeedsBridgeTags(n.VLAN, network)
		}
	}
	if properties := propertiesOf(r.Image); properties[spec.PropertyTPMVersion] != "" {
		have, ok := pk.given.State.Instances.Get(string(in.Address))
		if ok && have.StaysWithoutTPM(in, r.Flavor) {
			r.Hardware = compat.WantedHardware(in, r.Flavor, spec.BootSecurity{}.Over(properties), in.NICs)
		}
	}
	return &r
}

// CreateRequest returns the request of a new instance. Only such an instance takes its machine type from its image.
func (pk *Picker) CreateRequest(in *spec.Instance) *placement.Request {
	q := pk.Request(in)
	q.Machine, q.Reliances = propertiesOf(q.Image)["hw_machine_type"], pk.reliances(in)
	if properties := propertiesOf(q.Image); properties[spec.PropertyTPMVersion] != "" { // It may replace one without.
		q.Hardware = compat.WantedHardware(in, q.Flavor, properties, in.NICs)
	}
	return q
}

// imageOf returns an instance's image as the filters must see it: with the instance's own properties. It is nil if
// there is neither.
func (pk *Picker) imageOf(in *spec.Instance) *spec.Image {
	image := pk.given.ImageOf(in)
	if len(in.Properties) == 0 {
		return image
	}
	var merged spec.Image
	if image != nil {
		merged = *image
	}
	merged.Properties = spec.MergeProperties(merged.Properties, in.Properties)
	return &merged
}

func propertiesOf(image *spec.Image) map[string]string {
	if image == nil {
		return nil
	}
	return image.Properties
}

// askForRootDisk makes a request ask for what the guest's root disk needs, if that isn't of its block's image.
func (pk *Picker) askForRootDisk(q *placement.Request, inst *fleet.Instance) {
	have := inst.Have
	if inst.Restore != nil {
		have = pk.given.State.Restored(have, inst.Restore.Job)
	} else if inst.Rebuilt || inst.IsLostWithHost() {
		return
	}
	stays := have.Image != inst.Want.Image && (inst.Want.Ignores("image") || have.TakenBack != nil)
	if have.Found != nil || !have.KeepsProperties && !stays {
		return
	}
	block := pk.given.Index.Images[have.Image]
	q.Image = new(*cmp.Or(block, &spec.Image{Address: have.Image, Name: have.Image.Short()}))
	q.Image.Properties = have.Setup.OrNone().Security.Over(
		spec.MergeProperties(have.InheritedProperties(block), inst.Want.Properties))
	q.SPICE = inst.Want.Display.WantsSPICE(q.Image.Properties)
	q.Hardware = compat.WantedHardware(inst.Want, q.Flavor, q.Image.Properties, inst.Want.NICs)
}

// MoveRequest returns the request of an existing instance, with the size and pool that it was built with.
func (pk *Picker) MoveRequest(inst *fleet.Instance) *placement.Request {
	q := pk.Request(inst.Want)
	pk.askForRootDisk(q, inst)
	q.Size, q.Pool, q.Moves = inst.Have.Size, inst.Have.Pool, true
	pk.AskForMachine(q, inst.Have)
	q.Hardware = q.Hardware.WithSecurity(inst.Have.Setup.OrNone().Security)
	q.Barred, q.Host = pk.given.VerdictOn(inst.Have).Barred, cmp.Or(q.Host, inst.EvacuateTo)
	if !inst.IsLostWithHost() || inst.Restore != nil {
		q.Volumes = pk.volumes.MoveNeeds(inst.Want, inst.Have)
	}
	if pk.hosts.IsDraining(inst.Have.Host) {
		pk.volumes.AddGrowth(q.Volumes)
	}
	if inst.Shelved == nil {
		kind := moveKind(inst)
		q.Replica, _ = pk.ReplicaFor(inst)
		there := inst.Have.Rehomed(kind, pk.given.State.PoolAfter(inst.Have, kind))
		q.Pool = there.Pool
		pk.askForMove(q, there)
		askForNewPools(q, inst.Have, inst.NewPools)
	}
	for _, n := range inst.Have.NICs { // Its block may name other networks, and ignore that.
		if n.SegmentationID != 0 && pk.given.Index.Networks[n.Network] != nil {
			q.Tagged = q.Tagged || placement.NeedsBridgeTags(0, pk.given.Index.Networks[n.Network])
		}
	}
	if d := inst.Domain; d != nil && d.SPICE && d.Power.Active() { // It keeps SPICE until its next start.
		q.SPICE = true
	}
	q.Filtered = port.IsFiltered(inst.Have) || port.WantsFilters(pk.given, inst.Want, inst.Have)
	isCold := inst.MoveAsk != nil && inst.MoveAsk.Cold || inst.Have.DeviceObstacle() != nil
	if d := inst.Domain; d != nil && d.Power.Active() && !isCold {
		q.LargeQueues = pk.hasLargeQueues(inst.Have.Host)
		if !inst.IsLostWithHost() {
			pk.askForRunningCPU(q, inst.Have, d)
		}
	}
	q.Demand = Demand(inst)
	if inst.Resize != nil { // It will be resized on the new host.
		q.Size = q.Size.Union(inst.Resize.Size)
		q.Demand = placement.NewDemand(inst.Have.Assignment.Asked(), keptLive(inst), inst.Resize.Needs)
		// A move for the sake of the resize is pointless if the disks can't grow. Other moves don't wait for that.
		if q.Size.TotalDiskMiB() > inst.Have.Size.TotalDiskMiB() && !inst.IsLostWithHost() &&
			inst.MoveReason.Code == "" && !pk.hosts.IsDraining(inst.Have.Host) {
			q.Existing, q.InPlace = false, false
		}
	}
	if inst.FailsOver() {
		q.Host, q.FailsOver = inst.Restore.Replica.Host, true
	}
	if inst.MoveAsk != nil { // A requested migration must leave the current host.
		q.Host, q.Tried = cmp.Or(inst.MoveAsk.Host, q.Host), []spec.Address{inst.Have.Host}
	}
	pk.askForEnforcement(q, inst)
	return q
}

// Carried returns the local volumes that travel with an instance if it moves.
func (pk *Picker) Carried(inst *fleet.Instance) []placement.Volume {
	if inst.IsLostWithHost() && inst.Restore == nil {
		return nil
	}
	return pk.volumes.Carried(inst.Have)
}

// hasLargeQueues returns the value of [placement.Request.LargeQueues] for a live migration from a host.
func (pk *Picker) hasLargeQueues(host spec.Address) bool {
	i := pk.future.Find(host)
	return i >= 0 && pk.future.Hosts[i].HasLargeQueues()
}

// AskForMachine makes a request ask for the machine that an instance was built as, with the CPU of its next start.
func (pk *Picker) AskForMachine(q *placement.Request, in *state.Instance) {
	q.CPU.Wanted = in.CPUChoice(q.Flavor)
	q.Built = pk.builtAs(in, q.CPU.Wanted)
}

// AskForLiveMove adds what a migration needs that is known to be live. A guest that wasn't seen is taken to run with
// the CPU of its next start.
func (pk *Picker) AskForLiveMove(q *placement.Request, in *state.Instance, from spec.Address) {
	q.LargeQueues = pk.hasLargeQueues(from)
	if h := pk.given.Observed.Hosts[in.Host]; h != nil {
		for i := range h.Domains {
			if h.Domains[i].UUID == in.UUID {
				pk.askForRunningCPU(q, in, &h.Domains[i])
				return
			}
		}
	}
	pk.askForRunningCPU(q, in, &observed.Domain{CPUChoice: q.CPU.Wanted})
}

// askForRunningCPU adds what a live move needs for the CPU with which a guest was started.
func (pk *Picker) askForRunningCPU(q *placement.Request, in *state.Instance, d *observed.Domain) {
	running := d.CPUChoice
	q.CPU.Running, q.CPU.HT, q.CPU.Emulated = running, d.HT, d.HT != "" && in.VirtType != "kvm"
	if running.UsesBaseline() {
		q.Built = pk.builtAs(in, running)
	}
	if i := pk.future.Find(in.Host); i >= 0 && in.VirtType == "kvm" &&
		(running.IsPassthrough() || running != "" && running != q.CPU.Wanted) {
		q.CPU.Processor = pk.future.Hosts[i].CPU
	}
}

// builtAs returns the machine that an instance was built as, or nil if every host can run it. It lacks the CPU if the
// choice replaces that.
func (pk *Picker) builtAs(in *state.Instance, choice spec.CPUChoice) *placement.Built {
	b := placement.Built{VirtType: in.VirtType, Arch: in.Arch, Machine: in.Machine, CPU: in.CPU}
	if choice.Model() != "" || choice.IsPassthrough() && in.VirtType == "kvm" {
		b.CPU = ""
	}
	known, cached := pk.machines[b]
	if !cached {
		if !pk.future.Runs(&b) {
			known = &b
		}
		pk.machines[b] = known
	}
	return known
}
