package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

var (
	_ hypervisor.BootIdentifier  = (*host)(nil)
	_ hypervisor.GroupIdentifier = (*host)(nil)
)

// BootID implements hypervisor.BootIdentifier. It is read once for each connection, since none outlasts a boot.
func (h *host) BootID(ctx context.Context) (string, error) {
	id, err := h.bootID.get(hypervisor.WithMaxAge(ctx, math.MaxInt64), h, func(ctx context.Context) (string, error) {
		id, err := h.readKernelFile(ctx, "/proc/sys/kernel/random/boot_id")
		if err == nil && uuid.Validate(id) != nil {
			err = fmt.Errorf("%w: %q is no UUID", hypervisor.ErrRefused, id)
		}
		return id, err
	})
	return id, h.failRead("read the boot ID", err)
}

// change makes a call that writes the group's metadata. It takes its connection before it checks the boot ID, and
// never another one, so the call can't reach a later boot.
func (g volumeGroup) change(ctx context.Context, call func(*golibvirt.Libvirt) error) error {
	scans := g.h.scansOf(g.ref) // Waiting here can be given up safely, unlike waiting for libvirt's lock.
	if err := scans.turn.Acquire(ctx, wholePool); err != nil {
		return &rpcconn.NotSentError{Err: err}
	}
	defer scans.turn.Release(wholePool)
	s, err := g.h.supervisor.session(ctx)
	if err != nil {
		return err
	}
	if want := hypervisor.RequiredBoot(ctx); want != "" {
		if id, err := g.h.BootID(ctx); id != want {
			return &rpcconn.NotSentError{Err: cmp.Or(err, errors.New("the host was rebooted"))}
		}
	}
	ctx = hypervisor.ForMeasuring(ctx)
	return s.do(ctx, g.h.opts.callTimeout(ctx), call)
}

func (h *host) createLogical(
	ctx context.Context, pool hypervisor.Pool, want hypervisor.VolumeSpec,
) (v hypervisor.Volume, err error) {
	action, name := "create volume "+path.Join(pool.Path, want.Name), newLogicalName(want.Name)
	if want.Format != "raw" || want.BackingPath != "" || want.Bytes < 0 || checkVolumeName(want.Name) != nil {
		return v, h.failAs(action, hypervisor.ErrRefused, "want a plain name, a size, the format raw and no backing file")
	}
	g, err := h.openGroup(ctx, pool.Path)
	if err != nil {
		return v, h.failRead(action, err)
	}
	if _, known, _ := g.readNamed(ctx, want.Name); known || name != want.Name { // LVM refuses the other duplicates.
		if found, err := g.find(ctx, want.Name); err != nil || len(found) > 0 {
			return v, h.failRead(action, cmp.Or(err, hypervisor.ErrExists))
		}
	}
	err = g.change(ctx, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.StorageVolCreateXML(g.ref, storagexml.EncodeLogicalVolume(name, want.Bytes), 0)
		return err
	})
	if err != nil {
		return v, h.failChange(action, g.explainCreateError(ctx, want, err))
	}
	found, ok, err := g.readNamed(ctx, want.Name)
	if !ok {
		return v, h.failAs(action, hypervisor.ErrUnknown, "it was created, but can't be read: %v", err)
	}
	return describeLogical(found[0]), nil
}

// explainCreateError looks at the group, because every failure of lvcreate has the same code.
func (g volumeGroup) explainCreateError(ctx context.Context, want hypervisor.VolumeSpec, err error) error {
	if !reply.Is(err) || errors.Is(sentinelFor(err, changeCall), hypervisor.ErrUnknown) {
		return err
	}
	if found, _ := g.find(ctx, want.Name); len(found) > 0 {
		return hypervisor.ErrExists
	}
	if size, readErr := g.h.readPoolSize(ctx, g.ref); readErr == nil && size.Available < max(want.Bytes, 1) {
		return fmt.Errorf("%w: %w", hypervisor.ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", hypervisor.ErrRefused, err)
}

func (h *host) deleteLogical(ctx context.Context, pool hypervisor.Pool, name string) error {
	action := "delete volume " + path.Join(pool.Path, name)
	g, found, err := h.findLogical(ctx, pool, name)
	if err == nil {
		err = g.checkNoSnapshots(ctx, found[0])
	}
	if err != nil {
		return h.failRead(action, err)
	}
	for i := 0; i < len(found) && err == nil; i++ {
		ref := volumeRef(g.ref, found[i].Name)
		err = g.change(ctx, func(rpc *golibvirt.Libvirt) error { return rpc.StorageVolDelete(ref, 0) })
	}
	return h.failChange(action, err)
}

// checkNoSnapshots protects the operator's LVM snapshots, which `lvremove -f` removes together with their origin.
func (g volumeGroup) checkNoSnapshots(ctx context.Context, origin storagexml.LogicalVolume) error {
	others, err := g.read(ctx, func(name string) bool {
		return !strings.HasPrefix(name, "np-") || !slices.Contains([]string{".img", labelSuffix}, path.Ext(name))
	})
	if i := slices.IndexFunc(others, func(lv storagexml.LogicalVolume) bool { return lv.Origin == origin.Path }); i >= 0 {
		return fmt.Errorf("%w: it has the LVM snapshot %s, which would go with it", hypervisor.ErrState, others[i].Path)
	}
	return err
}

func (h *host) resizeLogical(ctx context.Context, pool hypervisor.Pool, name string, bytes int64) error {
	v, err := h.getLogical(ctx, pool, name)
	if err != nil || v.Bytes >= bytes {
		return err
	}
	return h.failAs("resize volume "+v.Path, hypervisor.ErrUnsupported,
		"libvirt can't grow a logical volume; run: lvextend -L %dm %s", (bytes+1<<20-1)>>20, v.Path)
}
