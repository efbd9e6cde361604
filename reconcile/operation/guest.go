package operation

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// describeGuest returns what a copy of the instance's disks must remember to become an instance again.
func (r *Runner) describeGuest(ctx context.Context) (g state.BackupGuest, err error) {
	d, err := r.requireDomain(ctx)
	if err != nil {
		return g, err
	}
	g = state.BackupGuest{
		Name: r.inst.Name, Size: r.inst.Nominal(), NICs: inDeviceOrder(r.inst.NICs, d), Adopted: r.inst.Found != nil,
	}
	g.Root = r.env.Record.State().RootImageOf(r.inst)
	if g.Root != nil { // The spec may have changed during the run.
		g.Root.Properties = r.inst.InheritedProperties(r.wantedImage(r.inst.Image))
	}
	g.PCI = r.knownPCI(r.inst).OfNICs()
	g.Keys = r.env.Record.State().KeysOf(r.inst)
	g.Properties, err = r.hardwareProperties(ctx)
	if err != nil {
		return g, err
	}
	document, err := r.currentDocument(ctx)
	in := *r.inst
	in.Disks = slices.Clone(in.Disks)
	if r.op.Kind == state.OfDisks {
		for _, p := range r.overlaidParts() { // The domain has those already.
			in.Disks[p.Index].Documented = p.Overlay.Path()
		}
	}
	return r.env.Record.State().Shaped(g, &in, document), err
}

// currentDocument returns the definition of an adopted guest, which its owner may have edited since the last plan.
func (r *Runner) currentDocument(ctx context.Context) ([]byte, error) {
	if r.inst.Found == nil {
		return nil, nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return nil, err
	}
	found, err := h.InspectDomain(ctx, r.inst.UUID)
	return found.Document, err
}

// noteGuest completes the snapshot of an instance with describeGuest.
func (r *Runner) noteGuest(ctx context.Context) error {
	if r.op.Volume != nil {
		return nil
	}
	g, err := r.describeGuest(ctx)
	r.snapshot.Guest = &g
	return err
}

// inDeviceOrder returns the NICs in the order in which a domain has them, which decides their names in the guest. The
// record has them in the order of their blocks. Those that the domain lacks come last.
func inDeviceOrder(nics []state.NIC, d *hypervisor.Domain) []state.NIC {
	position := func(n state.NIC) int {
		if i := slices.Index(d.MACs, strings.ToLower(n.MAC)); i >= 0 {
			return i
		}
		return len(d.MACs)
	}
	return slices.SortedStableFunc(slices.Values(nics), func(a, b state.NIC) int {
		return cmp.Compare(position(a), position(b))
	})
}
