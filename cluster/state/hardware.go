package state

import (
	"cmp"
	"fmt"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
	"github.com/novaplan/novaplan/spec/stack"
)

// The planner decides which CPUs, huge pages and PCI devices a guest gets. The record only sees to it that no operation
// starts while another guest holds them.

// Holding is the hardware that one instance keeps from the others on a host.
type Holding struct {
	Instance   spec.Address
	Assignment *hardware.Assignment
}

// HoldingsOn returns what is held on a host, also by running operations and for reverts.
func (st State) HoldingsOn(host spec.Address) (all []Holding) {
	st = st.Unabridged()
	for _, a := range st.Residents(host) {
		in, ok := st.Instances.Get(string(a))
		if !ok {
			continue
		}
		var held *hardware.Assignment
		if in.Host == host {
			held = hardware.Union(in.Assignment, in.KeptAssignment())
		}
		if op := st.Busy(a); op != nil && (op.Action == Resize || op.Intent() == Migrate && op.To == host) {
			held = hardware.Union(held, op.Holds())
		}
		if held != nil {
			all = append(all, Holding{a, held})
		}
	}
	for _, in := range st.KeptOn(host) {
		if held := in.Kept.Source.Assignment; held != nil {
			all = append(all, Holding{SourceOf(in.Address), held})
		}
	}
	return all
}

// KeptAssignment returns the hardware that the instance holds on its host for the revert of a resize, or nil.
func (in *Instance) KeptAssignment() *hardware.Assignment {
	if in.Kept == nil {
		return nil
	}
	return in.Kept.Assignment
}

// Holds returns all hardware that the operation takes, or nil.
func (o *Operation) Holds() *hardware.Assignment {
	return hardware.Union(o.Assignment, o.KeptAssignment)
}

// OfferOf returns the hardware that a host has for guests, or nil if its topology is unknown.
func OfferOf(desired *Desired, host spec.Address, inv *Inventory) *hardware.Offer {
	if inv == nil || inv.Topology == nil || desired.host(host) == nil {
		return nil
	}
	return hardware.NewOffer(inv.Topology, desired.host(host).Hardware)
}

// DedicatedOn returns a host's dedicated CPUs and huge pages, which Limits and Host.Used leave out, and those in use.
func (st State) DedicatedOn(host spec.Address, inv *Inventory) (size, used Usage) {
	offer := OfferOf(st.Desired, host, inv)
	if offer == nil {
		return size, used
	}
	var taken []*hardware.Assignment
	for _, held := range st.HoldingsOn(host) {
		taken = append(taken, held.Assignment)
	}
	used.VCPUs, used.MemoryMiB = offer.InUse(taken)
	return Usage{VCPUs: len(offer.Dedicated), MemoryMiB: offer.HugeMiB}, used
}

// NeedsOf returns the hardware that a block asks for, given the properties of its image.
func (d *Desired) NeedsOf(want *spec.Instance, inherited map[string]string) (*hardware.Needs, error) {
	f := d.Index.Flavors[want.Flavor]
	if f == nil {
		return nil, nil
	}
	return f.Needs(spec.MergeProperties(inherited, want.Properties), d.Spec.Scheduler.PCIAliases)
}

// NeedsOfExisting is NeedsOf with the image that an instance was built from. Properties alone give no hardware to one
// that has none and keeps its size, because earlier versions ignored them.
func (d *Desired) NeedsOfExisting(want *spec.Instance, have *Instance) (*hardware.Needs, error) {
	if f := d.Index.Flavors[want.Flavor]; f != nil && have.Assignment == nil &&
		f.VCPUs == have.Size.VCPUs-have.Spare.VCPUs && int64(f.RAM) == have.Size.MemoryMiB-have.Spare.MemoryMiB {
		if needs, err := f.Needs(nil, d.Spec.Scheduler.PCIAliases); needs == nil && err == nil {
			return nil, nil
		}
	}
	return d.NeedsOf(want, have.InheritedProperties(d.Index.Images[have.Image]))
}

// RebuildKeeps reports whether an image with the needs after may replace that of an instance. It must ask for the same
// as the old one, or for nothing if that one's properties were ignored.
func (d *Desired) RebuildKeeps(want *spec.Instance, have *Instance, after *hardware.Needs) bool {
	asked, _ := d.NeedsOf(want, have.InheritedProperties(d.Index.Images[have.Image]))
	given, _ := d.NeedsOfExisting(want, have)
	return after.Equal(asked) || after.Equal(given)
}

// hasFlavorOf reports whether an instance has the size and the hardware of its block's flavor.
func (t *transition) hasFlavorOf(in *Instance, want *spec.Instance) bool {
	if f := t.Desired.Index.Flavors[want.Flavor]; f == nil || !in.IsSizeOf(in.Nominal(), f) {
		return false
	}
	if t.Level < levelTeams {
		return true
	}
	needs, err := t.Desired.NeedsOfExisting(want, in)
	return err == nil && needs.Equal(in.Assignment.Asked())
}

// largestSmallPage is the largest base page of any architecture, in KiB.
const largestSmallPage = 64

// WithNeeds returns the size with the parts that an assignment provides. Memory that may get pages of any size counts
// as ordinary memory, so that a size is the same on every host.
func (s Size) WithNeeds(n *hardware.Needs) Size {
	s.PinnedVCPUs, s.HugeMiB = n.PinnedVCPUs(), 0
	if n != nil && (n.PageSize == hardware.PagesLarge || n.PageSize > largestSmallPage) {
		for _, c := range n.Cells {
			s.HugeMiB += c.MemoryMiB
		}
	}
	return s
}

// SharedVCPUs returns the vCPUs that count against a host's shared CPUs, which is Nova's VCPU.
func (s Size) SharedVCPUs() int { return s.VCPUs - s.PinnedVCPUs }

// OrdinaryMiB returns the memory that counts against a host's memory outside huge pages.
func (s Size) OrdinaryMiB() int64 { return s.MemoryMiB - s.HugeMiB }

// WithComputeOf returns the size with the vCPUs and the memory of another.
func (s Size) WithComputeOf(o Size) Size {
	s.VCPUs, s.PinnedVCPUs, s.MemoryMiB, s.HugeMiB = o.VCPUs, o.PinnedVCPUs, o.MemoryMiB, o.HugeMiB
	return s
}

// deriveAssignedSizes completes the sizes of an instance that was read from a host.
func (in *Instance) deriveAssignedSizes() {
	if in.Assignment == nil && in.KeptAssignment() == nil {
		return
	}
	nominal := in.Nominal().WithNeeds(in.Assignment.Asked())
	whole := nominal
	if in.Kept != nil && in.Kept.Source == nil {
		in.Kept = new(*in.Kept)
		in.Kept.Size = in.Kept.Size.WithNeeds(in.Kept.Assignment.Asked())
		whole = whole.Union(in.Kept.Size)
	}
	in.Size, in.Spare = in.Size.WithComputeOf(whole), in.Spare.WithComputeOf(whole.Minus(nominal))
}

// keepAssignments gives an instance that an operation reports the recorded assignments.
func (in *Instance) keepAssignments(recorded *Instance) {
	if recorded.Kept == nil {
		in.SetAssignments(recorded.Assignment, recorded.Assignment)
	} else {
		in.SetAssignments(recorded.Assignment, recorded.Kept.Assignment)
	}
}

// checkHardware checks that a host offers what an operation takes, and that no other guest holds it.
func (t *transition) checkHardware(op *Operation, h *Host) *Refusal {
	if !t.assignsWhatIsNeeded(op) {
		return refuse(WrongPhase, "%s needs other hardware than %s assigns to it", op.Instance, op.ID)
	}
	if op.Holds() == nil {
		return nil
	}
	offer := OfferOf(t.Desired, h.Address, &h.Inventory)
	if offer == nil {
		return refuse(NoCapacity, "the topology of %s is unknown", h.Address)
	}
	var taken []*hardware.Assignment
	for _, other := range t.HoldingsOn(h.Address) {
		if other.Instance != op.Instance {
			taken = append(taken, other.Assignment)
		}
	}
	if why := op.Conflict(offer, taken); why != "" {
		return refuse(NoCapacity, "%s: %s", h.Address, why)
	}
	return nil
}

// Conflict returns why the operation can't have its hardware beside that of other guests, or "".
func (o *Operation) Conflict(offer *hardware.Offer, taken []*hardware.Assignment) string {
	return cmp.Or(hardware.Conflict(offer, taken, o.Assignment), hardware.Conflict(offer, taken, o.KeptAssignment))
}

// assignsWhatIsNeeded reports whether an operation leaves the needs of a guest as they are. Only a resize changes them.
func (t *transition) assignsWhatIsNeeded(op *Operation) bool {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || op.Action == Resize || op.resizesEvacuee() {
		return true
	}
	return in.Assignment.Asked().Equal(op.Assignment.Asked()) &&
		(in.Kept == nil || in.KeptAssignment().Asked().Equal(op.KeptAssignment.Asked()))
}

// withdrawAssignedResizes withdraws the resizes that were to follow an operation on the host that it has given up.
func (t *transition) withdrawAssignedResizes(moved *Operation) {
	for op := range t.Open() {
		if op.Action == Resize && op.Instance == moved.Instance && op.Assignment != nil {
			t.withdrawOperation(op.ID, fmt.Sprintf("its hardware was chosen on %s; apply again", moved.To))
		}
	}
}

// checkOwnDevices refuses the flavors of a tenant's folder that ask for PCI devices. It isn't part of stack.CheckPart,
// because an admin's client may put such a flavor into a project.
func (st State) checkOwnDevices(part *spec.Spec) (found []stack.Conflict) {
	for i := range part.Flavors {
		if f := &part.Flavors[i]; part.Tenant && st.Level >= levelTeams && f.ExtraSpecs[hardware.AliasKey] != "" {
			found = append(found, stack.Conflict{Address: f.Address, Source: f.Source,
				Summary: fmt.Sprintf("%s can't ask for PCI devices in a tenant's folder", f.Address),
				Advice:  "Use a flavor that the host stack shares."})
		}
	}
	return found
}

// DeviceObstacle returns the obstacle that PCI devices are to a live move, or nil if the instance has none.
func (in *Instance) DeviceObstacle() *Obstacle {
	if !in.Assignment.Asked().HasDevices() {
		return nil
	}
	return &Obstacle{Prevents: CanMoveLive,
		Why: fmt.Sprintf("a PCI device of its host (%s) is passed through to it", in.Assignment.Needs.PCI[0].Alias)}
}
