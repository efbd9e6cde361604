package libvirt

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// libvirt gives a new layer an empty bitmap for each one of its base, reads a mark from both files, and merges the
// layer's bitmaps into the base when it pivots.

// layeredDomain is the disks that a domain has now.
type layeredDomain struct {
	ref    golibvirt.Domain
	active bool
	drives map[string]domainxml.LiveDisk // by name
	devs   map[string]string             // the names of its disks, by path
}

func (h *host) readLayered(ctx context.Context, dom golibvirt.Domain) (layeredDomain, error) {
	d := layeredDomain{ref: dom, devs: map[string]string{}}
	text, err := h.readXML(ctx, dom, 0)
	if err != nil {
		return d, err
	}
	drives, err := domainxml.LiveDisks(text)
	if err != nil {
		return d, err
	}
	decoded, err := h.decodeDomain(ctx, text)
	d.active, d.drives = decoded.Live, drives
	for _, disk := range decoded.Disks {
		d.devs[disk.Path] = disk.Dev
	}
	return d, err
}

// AddLayers implements hypervisor.Layers with an external snapshot of which libvirt keeps no record.
func (h *host) AddLayers(ctx context.Context, id string, layers []hypervisor.Layer) error {
	ctx = h.apartIfOnCeph(ctx, id)
	return h.moveDisks("add overlays to the disks", id, func(dom golibvirt.Domain) error {
		d, err := h.readLayered(ctx, dom)
		if err != nil {
			return err
		}
		if !d.active {
			return fmt.Errorf("%w: it is off", hypervisor.ErrState)
		}
		if err := h.snapshotOnto(ctx, d, layers); err != nil {
			return err
		}
		return h.pointAtTops(ctx, id, layers...)
	})
}

// snapshotOnto adds the layers that an active domain doesn't have yet.
func (h *host) snapshotOnto(ctx context.Context, d layeredDomain, layers []hypervisor.Layer) error {
	add, err := h.prepareLayers(ctx, d, layers)
	if err != nil {
		return err
	}
	defer h.forgetDomain(d.ref)
	return h.doWithTimeout(ctx, flushPatience, add)
}

// prepareLayers checks layers, and returns the call that adds those which an active domain doesn't have yet.
func (h *host) prepareLayers(
	ctx context.Context, d layeredDomain, layers []hypervisor.Layer,
) (add func(*golibvirt.Libvirt) error, err error) {
	canCommit, err := h.canCommit(ctx)
	if err != nil {
		return nil, err
	}
	tops := map[string]string{}
	for _, l := range layers {
		if d.devs[l.Top] != "" {
			continue
		}
		base, top, err := h.readLayer(ctx, l)
		switch {
		case err != nil:
			return nil, err
		case d.devs[l.Base] == "":
			return nil, fmt.Errorf("%w: it has no disk %s", hypervisor.ErrNotFound, l.Base)
		case top.BackingPath != l.Base || top.Bytes != base.Bytes: // libvirt checks neither.
			return nil, fmt.Errorf("%w: %s is no overlay of %s with its size", hypervisor.ErrRefused, l.Top, l.Base)
		case !canCommit && !takesShallowMirror(&base, &top):
			return nil, errOddOverlay(l.Base)
		}
		tops[d.devs[l.Base]] = l.Top
	}
	const flags = golibvirt.DomainSnapshotCreateDiskOnly | golibvirt.DomainSnapshotCreateAtomic |
		golibvirt.DomainSnapshotCreateReuseExt | golibvirt.DomainSnapshotCreateNoMetadata
	return func(rpc *golibvirt.Libvirt) error {
		if len(tops) == 0 {
			return nil
		}
		if err := activateDisks(rpc, d.ref); err != nil {
			return err
		}
		if err := (bitmaps{rpc, d.ref}).forget(); err != nil { // An older libvirt takes no snapshot beside checkpoints.
			return err
		}
		text := storagexml.EncodeLayers(slices.Sorted(maps.Keys(d.drives)), tops)
		_, err := rpc.DomainSnapshotCreateXML(d.ref, text, uint32(flags))
		return err
	}, nil
}

// CommitLayer implements hypervisor.Layers. Until the pivot, the guest reads and writes Top, which hides whatever part
// of it Base has. A commit can therefore be ended at any time.
func (h *host) CommitLayer(
	ctx context.Context, id string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	ctx = h.apartIfOnCeph(ctx, id)
	return h.moveDisks("commit the overlay "+l.Top, id, func(dom golibvirt.Domain) error {
		defer h.forgetDomain(dom)
		d, err := h.readLayered(ctx, dom)
		switch {
		case err != nil:
		case d.devs[l.Top] != "" && d.active:
			err = h.commitRunning(ctx, id, d, l, progress)
		case d.devs[l.Top] != "":
			return h.commitStopped(ctx, id, dom, l, progress)
		case d.devs[l.Base] == "":
			err = fmt.Errorf("%w: it has neither that disk nor %s", hypervisor.ErrNotFound, l.Base)
		}
		if err != nil {
			return err
		}
		return h.pointAtBase(ctx, id, l)
	})
}

// pointAtBase gives the persistent definition Base, without the backing chain that libvirt may have written there.
func (h *host) pointAtBase(ctx context.Context, id string, l hypervisor.Layer) error {
	return h.RepointDisks(ctx, id, []hypervisor.DiskRename{{From: l.Top, To: l.Base}, {From: l.Base, To: l.Base}})
}

// pointAtTops is pointAtBase for the tops of layers. When libvirt adds a layer, it skips a disk that the two definitions
// describe differently.
func (h *host) pointAtTops(ctx context.Context, id string, layers ...hypervisor.Layer) error {
	var renames []hypervisor.DiskRename
	for _, l := range layers {
		renames = append(renames, hypervisor.DiskRename{From: l.Base, To: l.Top}, hypervisor.DiskRename{From: l.Top, To: l.Top})
	}
	return h.RepointDisks(ctx, id, renames)
}

func (h *host) commitRunning(
	ctx context.Context, id string, d layeredDomain, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	if err := h.pointAtTops(ctx, id, l); err != nil { // After a crash, the guest must not start on half a commit.
		return err
	}
	canCommit, err := h.canCommit(ctx)
	if err != nil {
		return err
	}
	if dev := d.devs[l.Top]; !canCommit || !standsOn(d.drives[dev], l.Base) {
		return h.rewriteBase(ctx, d.ref, dev, l, progress)
	}
	return h.commitAndPivot(ctx, d.ref, l, progress)
}

func (h *host) canCommit(ctx context.Context) (bool, error) {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute))
	return info.CanCommit(), err
}

// commitStopped has a copier commit the layer. QEMU's locks keep the guest from starting only until that has ended.
func (h *host) commitStopped(
	ctx context.Context, id string, dom golibvirt.Domain, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	err := h.checkUnsaved(ctx, dom)
	if err != nil {
		return err
	}
	if err = h.commitInCopier(ctx, id, l, progress); err == nil {
		err = h.pointAtBase(ctx, id, l)
	}
	if err != nil {
		return err
	}
	d, err := h.readLayered(ctx, dom)
	if err == nil && d.devs[l.Top] != "" { // Somebody has started the guest just before its definition changed.
		return h.CommitLayer(ctx, id, l, progress)
	}
	return err
}

// checkUnsaved returns ErrState if a domain has a managed save, which names its present files.
func (h *host) checkUnsaved(ctx context.Context, dom golibvirt.Domain) error {
	saved, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.DomainHasManagedSaveImage(dom, 0)
	})
	if err == nil && saved != 0 {
		return fmt.Errorf("%w: its managed save names its present files, so it must be started first", hypervisor.ErrState)
	}
	return err
}

func (h *host) commitInCopier(
	ctx context.Context, id string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	_, top, err := h.readLayer(ctx, l)
	if err != nil {
		return err
	}
	if canCommit, err := h.canCommit(ctx); err != nil {
		return err
	} else if !canCommit || top.BackingPath != l.Base {
		return h.MergeLayer(ctx, id, l, progress)
	}
	if err := h.endCopier(ctx, copierID(id)); err != nil {
		return err
	}
	disks := []domainxml.CopierSource{{Path: l.Top, Format: "qcow2", Sparse: true}}
	return h.withCopier(ctx, copierID(id), disks, func(copier golibvirt.Domain) error {
		return h.commitAndPivot(ctx, copier, l, progress)
	})
}

// commitAndPivot commits the topmost file of an active domain's disk, or goes on with that, until the disk is Base.
func (h *host) commitAndPivot(
	ctx context.Context, dom golibvirt.Domain, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	begin := func(rpc *golibvirt.Libvirt) error { return beginCommit(rpc, dom, l) }
	return h.fillBaseAndPivot(ctx, dom, l, begin, progress)
}

// fillBaseAndPivot is fillInStep, and then makes Base the disk.
func (h *host) fillBaseAndPivot(
	ctx context.Context, dom golibvirt.Domain, l hypervisor.Layer, begin func(*golibvirt.Libvirt) error,
	progress func(hypervisor.JobProgress),
) error {
	if err := h.fillInStep(ctx, dom, l, begin, progress); err != nil {
		return err
	}
	err := h.pivotDisk(ctx, dom, hypervisor.Mirror{From: l.Top, To: l.Base})
	if isNotFound(err) { // The job has ended instead. Callers would take that for a statement about the disk.
		err = errCopyEnded
	}
	return h.explainMirror(ctx, l.Base, err)
}

// fillInStep has begin start a job that writes the layer into Base, unless one runs, and waits until Base is in step.
func (h *host) fillInStep(
	ctx context.Context, dom golibvirt.Domain, l hypervisor.Layer, begin func(*golibvirt.Libvirt) error,
	progress func(hypervisor.JobProgress),
) error {
	_, err := queryPatiently(ctx, h, func(rpc *golibvirt.Libvirt) (struct{}, error) {
		state, err := readMirror(rpc, dom, l.Base)
		if err != nil || state.dev != "" || state.pivoted {
			return struct{}{}, err
		}
		if err := activateDisks(rpc, dom); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, begin(rpc)
	})
	if err == nil {
		err = h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) { return pollMirror(rpc, dom, l.Base, progress) })
	}
	return h.explainMirror(ctx, l.Base, err)
}

// beginCommit names the disk by the path of Top, so a late call finds no later overlay to write into Base.
func beginCommit(rpc *golibvirt.Libvirt, dom golibvirt.Domain, l hypervisor.Layer) error {
	return rpc.DomainBlockCommit(dom, l.Top, golibvirt.OptString{l.Base}, nil, 0, golibvirt.DomainBlockCommitActive)
}
