package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// rewriteBase is commitAndPivot where AppArmor denies a guest writes to its backing files. Top pulls in the data of
// Base, which is then no backing file any more, and may be the target of a mirror. Top is complete at each moment.
//
// Both jobs name the disk by the path of Top, so a late call finds no later layer.
func (h *host) rewriteBase(
	ctx context.Context, dom golibvirt.Domain, dev string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	base, top, err := h.readLayer(ctx, l)
	if err != nil {
		return err
	}
	if !takesShallowMirror(&base, &top) {
		return errOddOverlay(l.Base)
	}
	if err := h.pullBase(ctx, dom, dev, l, progress); err != nil {
		return h.explainMirror(ctx, l.Top, err)
	}
	return h.fillBaseAndPivot(ctx, dom, l, func(rpc *golibvirt.Libvirt) error {
		d := bitmaps{rpc, dom}
		disks, _, err := d.listDisks()
		if err != nil {
			return err
		}
		flags, target := mirrorFlags, domainxml.CopierSource{Path: l.Base, Format: "qcow2"}.MirrorXML()
		if len(disks[dev].Backing) > 0 {
			flags |= golibvirt.DomainBlockCopyShallow
		}
		if err := rpc.DomainBlockCopy(dom, l.Top, target, nil, flags); err != nil {
			return err
		}
		// The marks of Base would count the whole disk as changed. The pivot gives it those of Top.
		if disks, _, err = d.listDisks(); err == nil {
			err = d.dropWhere(func(node string, _ bitmap) bool { return node == disks[dev].MirrorNode })
		}
		if isMonitorDenied(err) {
			return nil
		}
		return err
	}, progress)
}

func errOddOverlay(file string) error {
	return fmt.Errorf("%w: under AppArmor nothing can be merged into %s, an overlay of qcow2 version 2 or with large "+
		"clusters; a move to another host than its replica's copies it in full", hypervisor.ErrUnsupported, file)
}

func standsOn(disk domainxml.LiveDisk, file string) bool {
	return len(disk.Backing) > 0 && disk.Backing[0].Path == file
}

// pullBase copies the clusters of Base into Top, or goes on with that, until Top no longer stands on it. Those of the
// files below Base stay there. The pull ends with ctx, or with EndCopy.
func (h *host) pullBase(
	ctx context.Context, dom golibvirt.Domain, dev string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	hasBegun := make(chan struct{}) // A poll may outlast the wait for it.
	err := h.awaitCopy(ctx, func(rpc *golibvirt.Libvirt) (bool, error) {
		found, kind, _, done, total, err := rpc.DomainGetBlockJobInfo(dom, l.Top, 0)
		if err != nil {
			return false, err
		}
		if found != 0 && kind == int32(golibvirt.DomainBlockJobTypePull) {
			if progress != nil {
				progress(hypervisor.JobProgress{
					BytesTotal: int64(total), BytesDone: int64(done), BytesRemaining: int64(total - done),
				})
			}
			return false, nil
		}
		d := bitmaps{rpc, dom}
		disks, nodes, err := d.listDisks()
		switch {
		case err != nil:
			return true, err
		case !standsOn(disks[dev], l.Base):
			return true, d.flush(disks[dev])
		case hasEnded(hasBegun):
			return false, errCopyEnded
		}
		var below golibvirt.OptString
		if chain := disks[dev].Backing; len(chain) > 1 {
			below = golibvirt.OptString{dev + "[" + chain[1].Index + "]"}
		}
		err = cmp.Or(activateDisks(rpc, dom), d.passMarksUp(disks[dev], nodes))
		if err == nil {
			err = rpc.DomainBlockRebase(dom, l.Top, below, 0, 0)
		}
		if err == nil {
			close(hasBegun)
		}
		return false, err
	})
	if ctx.Err() != nil { // The caller may have seen the pool fill up.
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.opts.stretch(cleanupTimeout))
		defer cancel()
		_ = h.do(ending, func(rpc *golibvirt.Libvirt) error {
			return rpc.DomainBlockJobAbort(dom, l.Top, golibvirt.DomainBlockJobAbortAsync)
		})
	}
	return err
}

// layerName matches the names that the controller gives to layers, and to the overlays of adopted guests.
var layerName = lazy.Regexp(`/np-[0-9a-f-]{36}-(top|overlay)\d+-[^/]+$`)

// pullingLayers returns the devices on which a layer is pulling in its base, or a backing file is being committed. The
// domain's XML doesn't show those jobs.
func pullingLayers(rpc *golibvirt.Libvirt, dom golibvirt.Domain, live string) (devs []string, err error) {
	disks, err := domainxml.LiveDisks(live)
	for dev, disk := range disks {
		if !layerName().MatchString(disk.Path) && !standsOnBase(disk) {
			continue
		}
		found, kind, _, _, _, err := rpc.DomainGetBlockJobInfo(dom, dev, 0)
		if err != nil {
			return nil, err
		}
		if found != 0 && (kind == int32(golibvirt.DomainBlockJobTypePull) || kind == int32(golibvirt.DomainBlockJobTypeCommit)) {
			devs = append(devs, dev)
		}
	}
	return devs, err
}

// flush writes a disk's tables to its file. QEMU 7.2 ends a pull without that, so that its death would lose the data.
func (d bitmaps) flush(disk domainxml.LiveDisk) error {
	var said string
	err := monitor(d).execute("human-monitor-command", arguments{"command-line": "qemu-io " + disk.Node + " flush"}, &said)
	if err == nil && said == "" {
		return nil
	}
	power, _, err := d.rpc.DomainGetState(d.dom, 0) // A pause flushes too.
	if err != nil || golibvirt.DomainState(power) != golibvirt.DomainRunning {
		return err
	}
	if err := d.rpc.DomainSuspend(d.dom); err != nil {
		return err
	}
	return d.rpc.DomainResume(d.dom)
}

// passMarksUp completes the marks of a disk's topmost file with the parts that its backing files have, which a pull or
// a migration would leave behind. A mark that can't be completed is dropped.
func (d bitmaps) passMarksUp(disk domainxml.LiveDisk, nodes map[string][]bitmap) error {
	for _, b := range nodes[disk.Node] {
		var parts []arguments
		for _, base := range disk.Backing {
			if slices.ContainsFunc(nodes[base.Node()], func(below bitmap) bool { return below.Name == b.Name }) {
				parts = append(parts, arguments{"node": base.Node(), "name": b.Name})
			}
		}
		if len(parts) == 0 {
			continue
		}
		err := d.run("block-dirty-bitmap-merge", arguments{"node": disk.Node, "target": b.Name, "bitmaps": parts})
		if err != nil && unlessRefused(err) == nil {
			err = d.run("block-dirty-bitmap-remove", arguments{"node": disk.Node, "name": b.Name})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ownFile matches the paths of the files that are named after a guest or a volume.
var ownFile = lazy.Regexp(`/np-[0-9a-f-]{36}-[^/]+$`)

// standsOnBase reports whether a disk of novaplan's is an overlay on another.
func standsOnBase(disk domainxml.LiveDisk) bool {
	return ownFile().MatchString(disk.Path) && len(disk.Backing) > 0 && ownFile().MatchString(disk.Backing[0].Path)
}
