package libvirt

import (
	"context"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// saveFolder is where libvirt keeps managed saves. It is usually on the host's system disk.
const saveFolder = "/var/lib/libvirt/qemu/save"

// checkRoomToSave refuses a managed save that would keep its guest paused only to fill the host's disk. It refuses
// nothing if the memory or the room can't be measured.
func (h *host) checkRoomToSave(ctx context.Context, id string, dom golibvirt.Domain) error {
	folder, err := h.measureDirectory(ctx, saveFolder)
	if err != nil {
		return nil
	}
	sizeMiB, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int64, error) {
		_, _, kib, _, _, err := rpc.DomainGetInfo(dom)
		return int64(kib >> 10), err
	})
	if err != nil || sizeMiB <= folder.Available>>20 {
		return nil
	}
	all, _ := h.GuestUse(ctx)
	if used := min(sizeMiB, all[id].MemoryMiB); used > folder.Available>>20 {
		return fmt.Errorf("%w: its memory takes up to %d MiB, and %s has %d left: mount more room there, or stop "+
			"the guest instead", hypervisor.ErrNoSpace, used, saveFolder, folder.Available>>20)
	}
	return nil
}
