package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// ListVolumes implements hypervisor.Storage.
func (h *host) ListVolumes(ctx context.Context, pool hypervisor.Pool) ([]hypervisor.Volume, error) {
	return h.SelectVolumes(ctx, pool, func(string) bool { return true })
}

// SelectVolumes implements hypervisor.Storage.
func (h *host) SelectVolumes(
	ctx context.Context, pool hypervisor.Pool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	if isLogical(pool) {
		return h.selectLogical(ctx, pool, describe)
	}
	if isCeph(pool) {
		return h.selectCephVolumes(ctx, pool, describe)
	}
	action := "list volumes of " + pool.Path
	defer h.holdSubfolder(pool)()
	ref, err := h.rescanPool(ctx, pool)
	if err != nil {
		return nil, h.failRead(action, err)
	}
	volumes, err := h.describeVolumes(ctx, ref, describe)
	return volumes, h.failRead(action, err)
}

// describeVolumes lists the volumes of a pool as they were when it was last scanned, in order of name.
func (h *host) describeVolumes(
	ctx context.Context, ref golibvirt.StoragePool, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	refs, err := h.listVolumeRefs(ctx, ref)
	if err != nil {
		return nil, err
	}
	var volumes []hypervisor.Volume
	var selected []golibvirt.StorageVol
	for _, ref := range refs {
		if describe(ref.Name) {
			selected = append(selected, ref)
		} else {
			volumes = append(volumes, hypervisor.Volume{Name: ref.Name, Path: ref.Key})
		}
	}
	texts, err := h.readVolumesXML(ctx, selected)
	if err != nil {
		return nil, err
	}
	for _, text := range texts {
		if text == "" { // gone since it was listed
			continue
		}
		volume, err := storagexml.DecodeVolume(text)
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, volume)
	}
	slices.SortFunc(volumes, func(a, b hypervisor.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return volumes, nil
}

// From manyVolumes on, a second login costs less than reading callSlots volumes in each round trip. pipelineDepth
// requests then queue up on a connection of their own, where they can't delay the heartbeat.
const (
	manyVolumes   = 512
	pipelineDepth = 64
)

// readVolumesXML returns the XML of each volume, or "" if it is gone.
func (h *host) readVolumesXML(ctx context.Context, refs []golibvirt.StorageVol) ([]string, error) {
	texts := make([]string, len(refs))
	readAll := func(atOnce int, read func(golibvirt.StorageVol) (string, error)) error {
		return runConcurrently(len(refs), atOnce, func(i int) (err error) {
			texts[i], err = read(refs[i])
			if reply.HasCode(err, golibvirt.ErrNoStorageVol) || reply.HasErrno(err, reply.ENOENT) {
				return nil
			}
			return err
		})
	}
	if len(refs) < manyVolumes {
		return texts, readAll(callSlots, func(v golibvirt.StorageVol) (string, error) { return h.readVolumeXML(ctx, v) })
	}
	var answers atomic.Int64
	return texts, h.whileAdvancing(ctx, answers.Load, func(s *session) error {
		return readAll(pipelineDepth, func(v golibvirt.StorageVol) (string, error) {
			defer answers.Add(1)
			return s.rpc.StorageVolGetXMLDesc(v, 0)
		})
	})
}

// listVolumeRefs lists the volumes that a pool's last scan has found.
func (h *host) listVolumeRefs(ctx context.Context, ref golibvirt.StoragePool) ([]golibvirt.StorageVol, error) {
	type listing struct {
		volumes []golibvirt.StorageVol
		tooMany int32
	}
	listed, err := query(h.forPool(ctx, ref.Name), h, func(rpc *golibvirt.Libvirt) (listing, error) {
		volumes, _, err := rpc.StoragePoolListAllVolumes(ref, 1, 0)
		if reply.Matches(err, golibvirt.ErrInternalError, reply.FromRPC) { // A broken connection has the same codes.
			if count, _ := rpc.StoragePoolNumOfVolumes(ref); count > hypervisor.MaxListedFiles {
				return listing{tooMany: count}, nil
			}
		}
		return listing{volumes: volumes}, err
	})
	if listed.tooMany > 0 {
		err = fmt.Errorf("%w, and this one has %d: move some to another pool", hypervisor.ErrTooManyFiles, listed.tooMany)
	}
	return listed.volumes, err
}
