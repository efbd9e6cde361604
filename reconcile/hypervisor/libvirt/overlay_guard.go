package libvirt

import (
	"context"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

// checkOverlaysKept refuses a definition that would take a disk off the overlay of an external snapshot.
func (h *host) checkOverlaysKept(ctx context.Context, action string, dom golibvirt.Domain, name, next string) error {
	was, err := h.readDefinition(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if overlay, base := droppedOverlay(was, next); overlay != "" {
		return h.failAs(action, hypervisor.ErrRefused,
			"its disk %s has the backing file %s, which xml_patch names: merge it "+
				"with `virsh blockcommit %s %[1]s --base %[2]s --active --pivot --wait`", overlay, base, name)
	}
	return nil
}

// droppedOverlay finds an overlay in the definition was whose backing file the definition next would write to directly.
// It returns that disk's file and the base, or "". Only the XML tells this of the disks that a patch adds.
func droppedOverlay(was, next string) (overlay, base string) {
	before, _ := foundxml.Describe(was) // libvirt refuses what can't be read here.
	after, _ := foundxml.Describe(next)
	for _, d := range after.Disks {
		at := slices.IndexFunc(before.Disks, func(old hypervisor.FoundDisk) bool {
			return slices.Contains(old.Backing, d.Path)
		})
		if at >= 0 && d.Path != "" && !d.ReadOnly && !d.CDROM {
			return before.Disks[at].Path, d.Path
		}
	}
	return "", ""
}
