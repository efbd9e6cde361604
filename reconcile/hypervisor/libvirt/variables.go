package libvirt

import (
	"context"
	"fmt"
	"path"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// maxVariables is more than the largest store of UEFI variables, that of Arm with 64 MiB, takes as a qcow2 file.
const maxVariables = 70 << 20

// ReadVariables implements hypervisor.TPMs.
func (h *host) ReadVariables(ctx context.Context, file string) ([]byte, error) {
	if foundxml.IsDevice(file) {
		return nil, nil
	}
	var content []byte
	err := h.inFolder(ctx, path.Dir(file), func(pool golibvirt.StoragePool) error {
		ref, err := h.lookupInPool(ctx, pool, path.Base(file))
		if err == nil {
			content, err = h.readRange(ctx, ref, 0, maxVariables)
		}
		return err
	})
	if isFileMissing(err) {
		return nil, nil
	} else if len(content) == maxVariables {
		err = fmt.Errorf("%w: it is too large for UEFI variables", hypervisor.ErrUnsupported)
	}
	return content, h.failRead("read "+file, err)
}

// isVariablesFolder reports whether libvirt keeps UEFI variables in a folder, under the names of their domains.
func isVariablesFolder(dir string) bool { return strings.HasSuffix(path.Clean(dir), "/qemu/nvram") }

// deletionPoolID returns the UUID of the transient pool through which a file of variables is deleted. The deletion
// names that pool by its name, which is new each time. Ending the pool with this UUID therefore fences it off.
func deletionPoolID(file string) uuid.UUID {
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte("novaplan:delete:"+file))
}

func (h *host) deleteVariables(ctx context.Context, file string) error {
	action := "delete volume " + file
	if err := h.FenceVariables(ctx, file); err != nil {
		return err
	}
	pool, err := h.createTransientPoolAs(ctx, path.Dir(file), deletionPoolID(file))
	if err != nil {
		return h.failRead(action, err)
	}
	defer h.destroyTransientPool(ctx, pool)
	return h.failChange(action, h.deleteVolumeRef(ctx, volumeRef(pool, path.Base(file))))
}

// FenceVariables implements hypervisor.TPMs.
func (h *host) FenceVariables(ctx context.Context, file string) error {
	if !isVariablesFolder(path.Dir(file)) {
		return nil
	}
	pool := golibvirt.StoragePool{Name: path.Base(file), UUID: golibvirt.UUID(deletionPoolID(file))}
	ctx = needing(ctx, storageNeed{dir: path.Dir(file), altersList: true})
	err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StoragePoolDestroy(pool) })
	if reply.HasCode(err, golibvirt.ErrNoStoragePool) {
		return nil
	}
	return h.failRead("end an earlier deletion of "+file, err)
}
