package libvirt

import (
	"context"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

var _ hypervisor.TapChecker = (*host)(nil)

// netDevicesDir has a folder for each network device. libvirt leaves taps out when it describes a bridge, so the kernel
// is asked, through transient pools.
const netDevicesDir = "/sys/class/net"

// FindLooseTaps implements hypervisor.TapChecker. While all is well, it takes one scan for each bridge.
func (h *host) FindLooseTaps(ctx context.Context, taps []hypervisor.Tap) (loose []hypervisor.Tap, err error) {
	const action = "look for the taps of guests"
	ports := map[string][]golibvirt.StorageVol{"": nil}
	for _, tap := range taps {
		if _, isListed := ports[tap.Bridge]; !isListed {
			ports[tap.Bridge], _, err = h.scanNetFolder(ctx, tap.Bridge, "brif")
			if err != nil {
				return nil, h.failRead(action, err)
			}
		}
		if slices.ContainsFunc(ports[tap.Bridge], func(v golibvirt.StorageVol) bool { return v.Name == tap.Device }) {
			continue
		}
		isLoose, err := h.isLoose(ctx, tap)
		if err != nil {
			return nil, h.failRead(action, err)
		}
		if isLoose {
			loose = append(loose, tap)
		}
	}
	return loose, nil
}

// isLoose looks for a sign of the connection, and then for a witness. Without that, the guest has just stopped, or
// libvirt doesn't see its host's devices. A tap that a hook has moved to another bridge or switch isn't loose.
func (h *host) isLoose(ctx context.Context, tap hypervisor.Tap) (bool, error) {
	sign, witness := path.Join(tap.Device, "master"), tap.Device
	if tap.Bridge == "" {
		sign, witness = tap.Device, "lo"
	}
	if _, found, err := h.scanNetFolder(ctx, sign, "queues"); found || err != nil {
		return false, err
	}
	_, found, err := h.scanNetFolder(ctx, witness, "queues")
	return found, err
}

// scanNetFolder lists a folder of a network device.
func (h *host) scanNetFolder(
	ctx context.Context, device, folder string,
) (entries []golibvirt.StorageVol, found bool, err error) {
	err = h.inFolder(ctx, path.Join(netDevicesDir, device, folder), func(pool golibvirt.StoragePool) (err error) {
		entries, err = h.listVolumeRefs(ctx, pool)
		return err
	})
	if isNotFound(err) {
		return nil, false, nil
	}
	return entries, err == nil, err
}
