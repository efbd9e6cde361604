package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ChangeMedium inserts, replaces or ejects the medium in a drive of a running domain.
func (c *conn) ChangeMedium(ctx context.Context, uuid string, drive hypervisor.Drive) error {
	return c.updateDomain(ctx, "ChangeMedium", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		live := cloneDefinition(*d.currentDef())
		i := slices.IndexFunc(live.Drives, func(has hypervisor.Drive) bool { return has.Slot == drive.Slot })
		if i < 0 {
			return fmt.Errorf("%w: no drive %d", hypervisor.ErrNotFound, drive.Slot)
		}
		if err := t.w.checkMedia(c.host, []hypervisor.Drive{drive}, nil); err != nil {
			return err
		}
		live.Drives[i], d.Live = drive, &live
		return nil
	})
}

// checkMedia checks that a host has the media of drives, under the paths that renames give them.
func (w *World) checkMedia(h *host, drives []hypervisor.Drive, renames []hypervisor.DiskRename) error {
	for _, drive := range drives {
		if drive.Path == "" {
			continue
		}
		file := destinationPath(renames, drive.Path)
		if _, v := w.findDisk(h, file); v == nil {
			return fmt.Errorf("%w: no medium %s on %s", hypervisor.ErrRefused, file, h.name)
		}
	}
	return nil
}
