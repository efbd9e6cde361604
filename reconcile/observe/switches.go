package observe

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// HasDevice asks the kernel whether a host has a network device. libvirt lists no tap devices, and a bridge of Open
// vSwitch with the userspace datapath is one. A peek at the device's directory as a shared pool shows that it exists.
func HasDevice(ctx context.Context, h hypervisor.Storage, name string) (bool, error) {
	_, err := PeekPool(ctx, h, hypervisor.Pool{Path: path.Join("/sys/class/net", name, "statistics"), Shared: true})
	if errors.Is(err, hypervisor.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// withSwitches returns the listed devices of a host, and those bridges of Open vSwitch in ob.Specs that it has or may
// have although libvirt doesn't list them.
func (ob Observer) withSwitches(ctx context.Context, h *spec.Host, conn hypervisor.Storage, devices []string) []string {
	for _, s := range ob.Specs {
		for i := 0; s != nil && devices != nil && i < len(s.Networks); i++ {
			n := &s.Networks[i]
			bridge := cmp.Or(n.Bridge, h.BridgeMappings[n.PhysicalNetwork])
			if !n.OpenVSwitch || bridge == "" || slices.Contains(devices, bridge) {
				continue
			}
			if has, err := HasDevice(ctx, conn, bridge); has || err != nil {
				devices = append(slices.Clip(devices), bridge) // The driver may keep the list.
			}
		}
	}
	return devices
}
