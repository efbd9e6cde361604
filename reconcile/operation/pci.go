package operation

import (
	"context"
	"maps"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// knownPCI returns the addresses that the guest's devices were last known to have.
func (r *Runner) knownPCI(inst *state.Instance) hypervisor.PCIAddresses {
	if r.pci != nil {
		return r.pci
	}
	if recorded, ok := r.instanceIn(r.env.Record.State()); ok && recorded.UUID == inst.UUID {
		return recorded.PCI
	}
	return inst.PCI
}

// notePCI keeps the addresses of the devices of the guest's domain for its next definition. They go into the record
// before anything is done to the guest, since the next definition may be that of a later leader, or on another host.
func (r *Runner) notePCI(ctx context.Context, d *hypervisor.Domain) error {
	return r.keepPCI(ctx, d.PCIToKeep(r.knownPCI(r.inst)))
}

func (r *Runner) keepPCI(ctx context.Context, addresses hypervisor.PCIAddresses) error {
	r.pci = addresses
	st := r.env.Record.State()
	recorded, ok := st.Instances.Get(string(r.addressIn(st)))
	if !ok || recorded.UUID != r.inst.UUID || maps.Equal(recorded.PCI, r.pci) {
		return nil
	}
	if _, isOperation := st.Operations.Get(r.op.ID); !isOperation || r.base.CheckLeader() != nil {
		return nil // Whoever only looks at a guest writes nothing.
	}
	return r.commit(ctx, state.Command{NotePCI: &state.NotePCI{
		Instance: recorded.Address, UUID: recorded.UUID, Addresses: r.pci,
	}})
}
