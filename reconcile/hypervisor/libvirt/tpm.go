package libvirt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// tpmFile returns the file in which swtpm keeps a TPM's permanent state. libvirt hands it to swtpm's user at a start.
func tpmFile(id, version string) (dir, name string) {
	const folder = "/var/lib/libvirt/swtpm"
	if version == "1.2" {
		return path.Join(folder, id, "tpm1.2"), "tpm-00.permall"
	}
	return path.Join(folder, id, "tpm2"), "tpm2-00.permall"
}

// maxTPMState is several times what swtpm stores.
const maxTPMState = 4 << 20

// withTPM calls fn with a TPM's file and its content, in the only pool of its folder.
func (h *host) withTPM(
	ctx context.Context, id, version string, flags golibvirt.StoragePoolCreateFlags,
	fn func(pool golibvirt.StoragePool, name string, content []byte) error,
) error {
	if _, err := domainRef(id); err != nil {
		return err
	}
	dir, name := tpmFile(id, version)
	pool, err := h.createOnlyPool(ctx, dir, flags)
	if err != nil {
		if isNotFound(err) && flags == golibvirt.StoragePoolCreateNormal {
			return nil
		}
		return err
	}
	defer h.destroyTransientPool(ctx, pool)
	var content []byte
	file, err := h.lookupInPool(ctx, pool, name)
	if err == nil {
		content, err = h.readRange(ctx, file, 0, maxTPMState)
	} else if reply.HasCode(err, golibvirt.ErrNoStorageVol) {
		err = nil
	}
	if err != nil {
		return err
	}
	return fn(pool, name, content)
}

// ReadTPM implements hypervisor.TPMs. swtpm replaces its file by renaming another, so it is whole while the guest runs.
func (h *host) ReadTPM(ctx context.Context, id, version string) (state []byte, err error) {
	err = h.withTPM(ctx, id, version, golibvirt.StoragePoolCreateNormal,
		func(_ golibvirt.StoragePool, _ string, content []byte) error {
			state = content
			return nil
		})
	return state, h.failRead("read the TPM of domain "+id, err)
}

// SwapTPM implements hypervisor.TPMs.
func (h *host) SwapTPM(ctx context.Context, id, version string, old, next []byte) error {
	swap := func(pool golibvirt.StoragePool, name string, content []byte) error {
		switch d, err := h.GetDomain(ctx, id); {
		case err != nil && !isNotFound(err):
			return err
		case d.Power.Active() || !bytes.Equal(content, old):
			return fmt.Errorf("%w: it is in use, or has changed", hypervisor.ErrState)
		}
		if err := h.deleteVolumeRef(ctx, volumeRef(pool, name)); err != nil && !isNotFound(err) {
			return err
		}
		if len(next) == 0 {
			return nil
		}
		file, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.StorageVol, error) {
			empty := hypervisor.VolumeSpec{Name: name, Format: "raw"}
			return rpc.StorageVolCreateXML(pool, storagexml.EncodeVolume(empty, nil), 0)
		})
		if err != nil {
			return err
		}
		if err = h.writeRange(ctx, file, 0, next); err == nil {
			err = h.checkRange(ctx, file, 0, next, true)
		}
		if errors.Is(err, errReadBackDiffers) {
			return fmt.Errorf("%w: %w", hypervisor.ErrAborted, err)
		}
		return mapWriteError(err)
	}
	return h.failChange("replace the TPM of domain "+id,
		h.withTPM(ctx, id, version, golibvirt.StoragePoolCreateWithBuild, swap))
}
