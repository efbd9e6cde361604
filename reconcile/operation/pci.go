package operation

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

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

// defineFromBackup defines a guest on the disks of a backup. If that is of another instance, the NICs go to
// the addresses under which its system has their settings.
func defineFromBackup(ctx context.Context, r *Runner) error {
	if b := r.env.Record.State().SourceOf(r.op.Backup); b != nil && b.UUID != r.inst.UUID && r.op.Backup.Disk == "" {
		if err := r.keepPCI(ctx, r.knownPCI(r.inst).WithNICsAt(formerPCI(b.Guest, r.inst))); err != nil {
			return err
		}
	}
	return defineDomain(ctx, r)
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

// formerPCI returns the addresses of the NICs in a backup. A NIC of inst that has a new MAC stands for the one with its
// name.
func formerPCI(g state.BackupGuest, inst *state.Instance) hypervisor.PCIAddresses {
	former := maps.Clone(g.PCI)
	key := func(n state.NIC) string { return hypervisor.NICKey + cmp.Or(strings.ToLower(n.MAC), n.Name) }
	for _, was := range g.NICs {
		at := slices.IndexFunc(inst.NICs, func(n state.NIC) bool { return n.Name == was.Name })
		if address := g.PCI[key(was)]; address != "" && at >= 0 && g.PCI[key(inst.NICs[at])] == "" &&
			!slices.ContainsFunc(inst.NICs, func(n state.NIC) bool { return key(n) == key(was) }) {
			former[key(inst.NICs[at])] = address
		}
	}
	return former
}
