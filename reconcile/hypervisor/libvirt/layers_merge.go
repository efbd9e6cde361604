package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"path"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// MergeLayer implements hypervisor.Layers. AppArmor forbids a commit (see hypervisor.HostInfo.CanCommit), so Base is
// the target of a shallow mirror instead. That copies the clusters of a disk's topmost file, and flushes its target.
func (h *host) MergeLayer(
	ctx context.Context, id string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	action := "merge " + l.Top + " into " + l.Base
	base, top, err := h.readLayer(ctx, l)
	if err != nil {
		return h.failRead(action, err)
	}
	if base.Bytes > top.Bytes {
		return h.failAs(action, hypervisor.ErrRefused, "it has %d bytes, and its base has %d", top.Bytes, base.Bytes)
	}
	return h.failChange(action, h.withStaging(ctx, copierID(id), func(s staging) error {
		if base.Bytes < top.Bytes {
			err := h.ResizeVolume(ctx, hypervisor.Pool{Path: path.Dir(l.Base)}, path.Base(l.Base), top.Bytes)
			if err != nil {
				return err
			}
		}
		if !takesShallowMirror(&base, &top) {
			return s.mergeByCommit(ctx, l, progress)
		}
		return s.mergeByMirror(ctx, l, &top, progress)
	}))
}

// takesShallowMirror reports whether base can be written without its backing file, as libvirt opens the target of such
// a mirror. QEMU needs that file to write a part of a cluster, and to zero one in version 2.
func takesShallowMirror(base, top *imageFile) bool {
	return base.BackingPath == "" || base.header.Version >= 3 && base.header.ClusterBits <= top.header.ClusterBits
}

// readLayer reads the headers of a layer's files.
func (h *host) readLayer(ctx context.Context, l hypervisor.Layer) (base, top imageFile, err error) {
	if l.Base == l.Top {
		return base, top, fmt.Errorf("%w: %s can't lie over itself", hypervisor.ErrRefused, l.Top)
	}
	if base, err = h.readQcow2(ctx, l.Base); err == nil {
		top, err = h.readQcow2(ctx, l.Top)
	}
	return base, top, err
}

func (h *host) readQcow2(ctx context.Context, file string) (imageFile, error) {
	f, err := h.readImage(ctx, file, "qcow2")
	switch {
	case isFileMissing(err):
		return f, fmt.Errorf("%w: there is no file %s", hypervisor.ErrNotFound, file)
	case isNotFound(err): // Callers would take that for a statement about the file.
		return f, fmt.Errorf("%w: a temporary object has vanished: %v", hypervisor.ErrAborted, err)
	case err == nil && !f.isQcow2():
		return f, fmt.Errorf("%w: %s is not qcow2", hypervisor.ErrRefused, file)
	}
	return f, err
}

// mergeByMirror lays Top over an empty file, because the mirror of a disk without a backing file is never shallow. Its
// granularity is a cluster of Top, so it reads nothing from that file.
func (s staging) mergeByMirror(
	ctx context.Context, l hypervisor.Layer, top *imageFile, progress func(hypervisor.JobProgress),
) error {
	params := []golibvirt.TypedParam{bufferParam(top.Bytes, 0), {
		Field: golibvirt.DomainBlockCopyGranularity,
		Value: *golibvirt.NewTypedParamValueUint(1 << top.header.ClusterBits),
	}}
	begin := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		target := domainxml.CopierSource{Path: l.Base, Format: "qcow2"}.MirrorXML()
		err := rpc.DomainBlockCopy(dom, domainxml.CopierDisk(0), target, params,
			mirrorFlags|golibvirt.DomainBlockCopyShallow)
		if err != nil {
			return err
		}
		return bitmaps{rpc, dom}.dropAll()
	}
	return s.withFile(ctx, "raw", 512, func(empty domainxml.CopierSource, _ golibvirt.StorageVol) error {
		disk := domainxml.CopierSource{Path: l.Top, Format: "qcow2", Base: &empty, Sparse: true}
		job := mirrorJob{disks: []domainxml.CopierSource{disk}, to: l.Base, begin: begin}
		return s.h.runMirror(ctx, s.id, job, progress)
	})
}

func (s staging) mergeByCommit(ctx context.Context, l hypervisor.Layer, progress func(hypervisor.JobProgress)) error {
	begin := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		if err := beginCommit(rpc, dom, l); err != nil {
			return err
		}
		return bitmaps{rpc, dom}.dropAll()
	}
	disk := layered([]string{l.Base, l.Top}, nil)
	disk.ReadOnly, disk.Sparse = false, true
	return s.h.runMirror(ctx, s.id, mirrorJob{disks: []domainxml.CopierSource{disk}, to: l.Base, begin: begin}, progress)
}

// dropAll removes our bitmaps from all files that are open for writing. Where the monitor is denied they stay, and go
// on seeing every write to their file.
func (d bitmaps) dropAll() error {
	err := d.dropWhere(func(string, bitmap) bool { return true })
	if isMonitorDenied(err) {
		return nil
	}
	return err
}

// MarkFile implements hypervisor.Layers. A mark that a crash has spoilt stays lost.
func (h *host) MarkFile(ctx context.Context, id, file, mark string) error {
	action := "mark " + file
	if _, err := h.readQcow2(ctx, file); err != nil {
		return h.failRead(action, err)
	}
	if err := h.endCopier(ctx, copierID(id)); err != nil {
		return h.failChange(action, err)
	}
	set := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		_, err := rpc.DomainCheckpointCreateXML(dom, encodeCheckpoint(mark, false, []string{domainxml.CopierDisk(0)}), 0)
		if reply.IsBitmapTaken(err) || reply.IsAboutBitmap(err) { // A file of version 2 can hold none.
			return nil
		}
		return cmp.Or(err, bitmaps{rpc, dom}.forget())
	}
	disks := []domainxml.CopierSource{{Path: file, Format: "qcow2"}}
	return h.failChange(action, h.onCopier(ctx, copierID(id), disks, set))
}
