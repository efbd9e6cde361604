package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// pinning returns the hardware that inst gets on its host.
func (r *Runner) pinning(inst *state.Instance) hypervisor.Pinning {
	p := hypervisor.Pinning{Assignment: inst.Assignment}
	block := r.desired.Index.Hosts[inst.Host]
	if block == nil || block.Hardware.IsZero() || p.HasCells() || hasOwnPins(inst) {
		return p
	}
	if offer := hardware.NewOffer(r.topologyOf(inst.Host), block.Hardware); offer != nil && offer.Partitioned {
		p.Shared = offer.Shared
	}
	return p
}

// hasOwnPins reports whether a guest's CPUs are its owner's choice.
func hasOwnPins(inst *state.Instance) bool { return inst.Found != nil || inst.Setup.PinsCPUs() }

// topologyOf returns a host's recorded topology, which is nil in a fleet that has never assigned hardware.
func (r *Runner) topologyOf(host spec.Address) *hardware.Topology {
	if h, ok := r.env.Record.State().Hosts.Get(string(host)); ok {
		return h.Inventory.Topology
	}
	return nil
}

// destPinning returns the pinning of a guest after its live migration, or nil if novaplan leaves its CPUs alone.
func (r *Runner) destPinning(moved *state.Instance) *hypervisor.Pinning {
	p := r.pinning(moved)
	if !p.HasCells() && p.Shared == nil && (hasOwnPins(moved) || r.topologyOf(r.op.From) == nil) {
		return nil
	}
	return &p
}

func confineStep() Step {
	return Step{
		Name: "confine", Does: "Confine a running guest without NUMA cells to its host's shared CPUs.",
		Is: func(_ context.Context, r *Runner) (bool, error) { return r.pinning(r.inst).Shared == nil, nil },
		Do: func(ctx context.Context, r *Runner) error {
			return r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
				return h.ConfineDomain(ctx, r.inst.UUID, r.pinning(r.inst).Shared)
			})
		},
	}
}
