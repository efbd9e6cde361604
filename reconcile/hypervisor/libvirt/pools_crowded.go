package libvirt

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// manyBackups is how many files or subfolders of backups make a scan costly enough to be spared.
const manyBackups = 200

// peekActivePool is measurePool for PeekPool. If the context allows, it doesn't scan a pool with many backups again,
// provided that one of them can still be opened. Storage that hangs or is gone therefore shows at once.
func (h *host) peekActivePool(
	ctx context.Context, pool hypervisor.Pool, ref golibvirt.StoragePool,
) (hypervisor.PoolInfo, error) {
	if at := h.scansOf(ref).succeededAt.Load(); at != nil && time.Since(*at) < hypervisor.MaxAge(ctx) {
		witness, err := h.findWitnessAmongBackups(ctx, ref)
		if err == nil && witness != "" {
			if _, err = h.readVolumeXML(ctx, volumeRef(ref, witness)); err == nil {
				return h.readPoolSize(ctx, ref)
			}
		}
		if err != nil && !reply.Is(err) && !errors.Is(err, hypervisor.ErrTooManyFiles) {
			return hypervisor.PoolInfo{}, err
		}
	}
	return h.measurePool(ctx, pool, ref)
}

// findWitnessAmongBackups returns the name of a backup's file or subfolder if a pool has many of them, or else "".
func (h *host) findWitnessAmongBackups(ctx context.Context, ref golibvirt.StoragePool) (string, error) {
	files, err := h.listVolumeRefs(ctx, ref)
	files = slices.DeleteFunc(files, func(v golibvirt.StorageVol) bool {
		return !strings.HasPrefix(v.Name, hypervisor.BackupPrefix)
	})
	if len(files) < manyBackups {
		return "", err
	}
	return files[0].Name, nil
}
