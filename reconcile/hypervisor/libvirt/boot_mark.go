package libvirt

import (
	"context"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// libvirt tells neither a host's uptime nor its boot ID. The mark is therefore an empty, transient pool: libvirt keeps
// its state below /run, which outlasts a restart of the daemon but not a reboot.
const bootMarkDir = "/run/libvirt/novaplan-boot"

// MarkBoot implements hypervisor.Boots.
func (h *host) MarkBoot(ctx context.Context) error {
	if marked, err := h.IsBootMarked(ctx); marked || err != nil {
		return err
	}
	return h.failChange("mark this boot", h.do(forNewPool(ctx, bootMarkDir), func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.StoragePoolCreateXML(storagexml.EncodePool(storagexml.BootMark, uuid.New(), bootMarkDir),
			golibvirt.StoragePoolCreateWithBuild)
		return err
	}))
}

// IsBootMarked implements hypervisor.Boots.
func (h *host) IsBootMarked(ctx context.Context) (bool, error) {
	ctx = needing(ctx, storageNeed{dir: bootMarkDir})
	_, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StoragePool, error) {
		return rpc.StoragePoolLookupByName(storagexml.BootMark)
	})
	if reply.HasCode(err, golibvirt.ErrNoStoragePool) {
		return false, nil
	}
	return err == nil, h.failRead("look for the mark of this boot", err)
}
