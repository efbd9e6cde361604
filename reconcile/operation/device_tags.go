package operation

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// taggedDevices returns the NICs and disks that a client has tagged. It goes by the block for volumes, which may not be
// attached yet when the config drive is written.
func taggedDevices(objects state.Map[*state.Object], inst *state.Instance, want *spec.Instance) (all []disk.Device) {
	server, ok := objects.Get(string(inst.Address))
	if !ok || want == nil {
		return nil
	}
	add := func(d disk.Device, tag string) {
		d.Tags = []string{tag}
		if tag != "" {
			all = append(all, d)
		}
	}
	for _, n := range inst.NICs {
		add(disk.Device{Type: "nic", MAC: n.MAC}, server.Attributes[state.AttrNICTag+n.Name])
	}
	add(disk.Device{Type: "disk", Serial: "root"}, server.Attributes[state.AttrDiskTag+"root"])
	add(disk.Device{Type: "disk", Serial: "ephemeral0"}, server.Attributes[state.AttrDiskTag+"ephemeral"])
	for _, at := range want.Attach {
		if volume, ok := objects.Get(string(at.Volume)); ok {
			add(disk.Device{Type: "disk", Serial: volume.ID}, volume.Attributes[state.AttrVolumeTag])
		}
	}
	return all
}
