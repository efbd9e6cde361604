package operation

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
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
	if r.env.Record.State().Level >= state.LevelRealSize {
		g.PCI = r.knownPCI(r.inst).OfNICs()
	}
	want := r.desired.Index.Instances[r.inst.Address]
	g.NoConfigDrive = want != nil && want.ConfigDrive.Type == spec.NoConfigDrive
	g.SMBIOSUUID, g.Buses = r.inst.Setup.OrNone().SMBIOSUUID, busesBySerial(r.inst)
	g.Keys = r.env.Record.State().KeysOf(r.inst)
	g.Properties, err = r.hardwareProperties(ctx)
	return g, err
}

// busesBySerial returns state.BackupGuest.Buses, which is nil if all volumes are on virtio.
func busesBySerial(inst *state.Instance) (buses map[string]string) {
	for _, d := range inst.Disks {
		if d.Volume.Bus == "" {
			continue
		}
		if buses == nil {
			buses = map[string]string{}
		}
		buses[d.Volume.Serial] = d.Volume.Bus
	}
	return buses
}

// noteGuest completes the snapshot of an instance with describeGuest.
func (r *Runner) noteGuest(ctx context.Context) error {
	if r.op.Volume != nil || r.env.Record.State().Level < state.LevelRealSize {
		return nil
	}
	g, err := r.describeGuest(ctx)
	r.snapshot.Guest = &g
	return err
}
