package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
	"github.com/novaplan/novaplan/spec"
)

// A volume group may hold the operator's volumes too. The driver therefore never builds or deletes its pool, and never
// stops it, which would deactivate them all.

func isLogical(pool hypervisor.Pool) bool { return pool.Type() == spec.PoolLogical }

// volumeGroup is a volume group with an active pool on a host.
type volumeGroup struct {
	h    *host
	path string
	ref  golibvirt.StoragePool
}

// findGroup returns a group if the host has an active pool for it.
func (h *host) findGroup(ctx context.Context, dir string) (g volumeGroup, err error) {
	g = volumeGroup{h: h, path: path.Clean(dir)}
	g.ref, err = h.findActivePool(hypervisor.ForMeasuring(ctx), g.path)
	if err != nil {
		return g, err
	}
	doc, err := h.readPoolXML(ctx, g.ref)
	if err == nil && doc.Type != "logical" {
		err = fmt.Errorf("%w: libvirt's pool %s has that path, but the type %s", hypervisor.ErrRefused, doc.Name, doc.Type)
	}
	return g, err
}

// openGroup finds or starts the pool of a group. If the host defines none, a transient one lasts until its reboot.
func (h *host) openGroup(ctx context.Context, dir string) (volumeGroup, error) {
	h.groups.Store(path.Clean(dir), nil)
	g, err := h.findGroup(ctx, dir)
	if !isNotFound(err) {
		return g, err
	}
	if err := h.lockPools(ctx); err != nil {
		return g, err
	}
	defer func() { <-h.poolLock }()
	inactive, err := h.findInactivePool(ctx, g.path)
	if err != nil {
		return g, err
	}
	if inactive != nil && inactive.doc.Type == "logical" {
		err = h.startPool(ctx, inactive.ref, golibvirt.StoragePoolCreateNormal)
	} else if _, err = h.findGroup(ctx, dir); isNotFound(err) {
		err = g.startAs(ctx, groupPoolPrefix+path.Base(g.path))
	}
	if err != nil && !reply.Is(err) {
		return g, err
	}
	g, findErr := h.findGroup(ctx, dir) // Another client may have been faster.
	if isNotFound(findErr) {
		return g, g.explain(ctx, cmp.Or(err, findErr))
	}
	return g, findErr
}

// groupPoolPrefix begins the name of the transient pool that the driver starts for a volume group.
const groupPoolPrefix = "np-lvm-"

func (g volumeGroup) startAs(ctx context.Context, name string) error {
	return g.h.do(hypervisor.ForMeasuring(ctx), func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.StoragePoolCreateXML(storagexml.EncodeLogicalPool(name, path.Base(g.path)), 0)
		return err
	})
}

// explain finds out why libvirt couldn't start or scan the pool. The result never says that a volume wasn't found.
func (g volumeGroup) explain(ctx context.Context, err error) error {
	if !reply.Is(err) {
		return err
	}
	fault := hypervisor.PoolWontActivate
	if devices, listErr := g.devices(ctx); listErr == nil && len(devices) == 0 {
		fault = hypervisor.PoolNoGroup
	} else if reply.Is(listErr) {
		fault = hypervisor.PoolNoLVM
	}
	return &hypervisor.PoolError{Fault: fault, Err: fmt.Errorf("%v", err)}
}

// absentAsNotFound is for calls about a whole pool, which not every host need have.
func absentAsNotFound(err error) error {
	if fault, ok := errors.AsType[*hypervisor.PoolError](err); ok && fault.Fault == hypervisor.PoolNoGroup {
		return fmt.Errorf("%w: %w", hypervisor.ErrNotFound, err)
	}
	return err
}

func (g volumeGroup) devices(ctx context.Context) ([]string, error) {
	text, err := query(hypervisor.ForMeasuring(ctx), g.h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectFindStoragePoolSources("logical", nil, 0)
	})
	if err != nil {
		return nil, err
	}
	return storagexml.DecodeGroupDevices(text, path.Base(g.path))
}

// activate activates the volumes that other hosts have created, which libvirt doesn't list until then.
//
// libvirt runs `vgchange -aly` only when a pool starts, and a pool can't be stopped while a guest uses it. So a second
// pool is started, whose name is too long for its state file. libvirt writes that file right after the activation, and
// then drops the pool without stopping it.
func (g volumeGroup) activate(ctx context.Context) error {
	scans := g.h.scansOf(g.ref) // A scan fails if it meets an active volume whose device node isn't there yet.
	if err := scans.turn.Acquire(ctx, wholePool); err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	defer scans.turn.Release(wholePool)
	err := g.startAs(ctx, "np-activate-volumes-this-error-is-expected-"+uuid.NewString()+strings.Repeat("_", 180))
	if reply.HasErrno(err, reply.ENAMETOOLONG) {
		return nil
	}
	return g.explain(ctx, err)
}

// scan reads the group's metadata. A scan that fails stops the pool, and the new start scans again.
func (g *volumeGroup) scan(ctx context.Context) error {
	err := g.h.refreshPool(ctx, g.ref)
	if reply.Is(err) {
		*g, err = g.h.openGroup(ctx, g.path)
		if err == nil {
			err = g.explain(ctx, g.h.refreshPool(ctx, g.ref))
		}
	}
	return err
}

func (h *host) ensureGroup(ctx context.Context, pool hypervisor.Pool) (info hypervisor.PoolInfo, err error) {
	g, err := h.openGroup(ctx, pool.Path)
	if err == nil {
		err = g.scan(ctx)
	}
	if err == nil {
		info, err = h.readPoolSize(ctx, g.ref)
	}
	return info, h.failRead("pool "+pool.Path, absentAsNotFound(err))
}

// peekGroup leaves alone a pool that the operator has stopped. Without any pool it must start one, which activates the
// group's volumes as a boot does: libvirt has no other way to tell its size.
func (h *host) peekGroup(ctx context.Context, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	if _, err := h.findGroup(ctx, pool.Path); isNotFound(err) {
		if inactive, err := h.findInactivePool(ctx, path.Clean(pool.Path)); err != nil {
			return hypervisor.PoolInfo{}, h.failRead("pool "+pool.Path, err)
		} else if inactive != nil {
			return hypervisor.PoolInfo{Idle: inactive.describe()}, nil
		}
	}
	return h.ensureGroup(ctx, pool)
}

// PhysicalVolumes implements hypervisor.GroupIdentifier. libvirt shows no UUID of a group, so it reads the disks' labels.
func (h *host) PhysicalVolumes(ctx context.Context, pool hypervisor.Pool) (ids []string, err error) {
	devices, err := volumeGroup{h: h, path: pool.Path}.devices(ctx)
	for i := 0; i < len(devices) && err == nil; i++ {
		var head []byte
		head, err = h.readDeviceHead(ctx, devices[i])
		if id := storagexml.DecodeLVMLabel(head); id != "" {
			ids = append(ids, id)
		}
	}
	return ids, h.failRead("identify pool "+pool.Path, err)
}

func (h *host) readDeviceHead(ctx context.Context, device string) ([]byte, error) {
	return query(hypervisor.ForMeasuring(ctx), h, func(rpc *golibvirt.Libvirt) ([]byte, error) {
		return peekDevice(rpc, device)
	})
}
