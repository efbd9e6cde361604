package libvirt

import (
	"context"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// markManualNetworks sets Manual and Transient in a list of libvirt networks.
func (h *host) markManualNetworks(ctx context.Context, networks []hypervisor.Network) error {
	mark := func(flag golibvirt.ConnectListAllNetworksFlags, set func(*hypervisor.Network)) error {
		listed, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Network, error) {
			listed, _, err := rpc.ConnectListAllNetworks(1, flag)
			return listed, err
		})
		for i := range networks {
			if slices.ContainsFunc(listed, func(n golibvirt.Network) bool { return n.Name == networks[i].Name }) {
				set(&networks[i])
			}
		}
		return err
	}
	if !slices.ContainsFunc(networks, func(n hypervisor.Network) bool { return n.Active }) {
		return nil
	}
	return together(func() error {
		return mark(golibvirt.ConnectListNetworksNoAutostart, func(n *hypervisor.Network) { n.Manual = true })
	}, func() error {
		return mark(golibvirt.ConnectListNetworksTransient, func(n *hypervisor.Network) { n.Transient = true })
	})
}

// FindManualPool returns the active pool of a path, which was just peeked at, if it mounts its storage and won't do so
// after the host's reboot. Otherwise it returns nil. A plain directory needs no autostart: EnsurePool starts its pool,
// or defines one.
func (h *host) FindManualPool(ctx context.Context, pool hypervisor.Pool) (*hypervisor.ManualPool, error) {
	dir := path.Clean(pool.Path)
	ref, known := h.knownPool(dir)
	if !known || ref.Name == ownPoolRef(dir).Name {
		return nil, nil
	}
	action := "pool " + pool.Path
	doc, err := h.readPoolXML(ctx, ref)
	if err != nil || doc.Type == "dir" {
		return nil, h.failRead(action, err)
	}
	manual, err := query(h.forPool(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (*hypervisor.ManualPool, error) {
		persistent, err := rpc.StoragePoolIsPersistent(ref)
		if err != nil || persistent == 0 {
			return &hypervisor.ManualPool{Name: ref.Name, Transient: true}, err
		}
		if autostart, err := rpc.StoragePoolGetAutostart(ref); err != nil || autostart == 1 {
			return nil, err
		}
		return &hypervisor.ManualPool{Name: ref.Name}, nil
	})
	return manual, h.failRead(action, err)
}
