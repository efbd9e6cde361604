package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// layerFiles is the two files of a hypervisor.Layer.
type layerFiles struct{ base, top file }

// findLayer returns the files of a layer, which must be two qcow2 files.
func (w *World) findLayer(h *host, l hypervisor.Layer) (f layerFiles, err error) {
	f.base, err = w.findQcow2(h, l.Base)
	if err != nil {
		return f, err
	}
	f.top, err = w.findQcow2(h, l.Top)
	if err == nil && f.top.volume == f.base.volume {
		err = fmt.Errorf("%w: %s can't lie over itself", hypervisor.ErrRefused, l.Top)
	}
	return f, err
}

func (w *World) findQcow2(h *host, at string) (file, error) {
	f := w.findFile(h, at)
	switch {
	case f.volume == nil:
		return f, fmt.Errorf("volume %s: %w", at, hypervisor.ErrNotFound)
	case f.Format != "qcow2":
		return f, fmt.Errorf("%w: %s is not qcow2", hypervisor.ErrRefused, at)
	}
	return f, h.reachPool(f.pool.path)
}

// standsOn reports whether a file is one of a definition's disks, or one of their backing files.
func (w *World) standsOn(h *host, def *hypervisor.Definition, f file) bool {
	for _, disk := range def.Disks {
		_, v := w.findDisk(h, disk.Path)
		for i := 0; v != nil && i < maxChain; i++ {
			if v == f.volume {
				return true
			}
			_, v = w.findDisk(h, v.BackingPath)
		}
	}
	return false
}

// requireUnused returns ErrLocked, and the user's UUID, if an active domain or a merge on a host has a file open. The
// job of uuid doesn't count, because a new one ends it.
func (w *World) requireUnused(h *host, uuid string, f file) (guest string, err error) {
	for _, id := range slices.Sorted(maps.Keys(h.domains)) {
		if d := h.domains[id]; d.Power.Active() && w.standsOn(h, d.currentDef(), f) {
			return id, fmt.Errorf("%w: domain %s uses %s", hypervisor.ErrLocked, id, f.lock().path)
		}
	}
	for id, m := range h.merges {
		if id != uuid && m.base.volume == f.volume {
			return "", fmt.Errorf("%w: a merge writes to %s", hypervisor.ErrLocked, f.lock().path)
		}
	}
	return "", nil
}

// MarkFile implements hypervisor.Layers. The file loses its writeMark, because it is about to become a guest's disk.
func (c *conn) MarkFile(ctx context.Context, uuid, path, mark string) error {
	_, err := call(ctx, c, "MarkFile", func(t *txn) (none, error) {
		f, err := t.w.findQcow2(c.host, path)
		if err != nil {
			return none{}, err
		}
		if _, err := t.w.requireUnused(c.host, uuid, f); err != nil {
			return none{}, err
		}
		c.host.endMerge(uuid)
		if !slices.Contains(strings.Fields(f.Marks), mark) {
			f.Marks, f.Dirty = f.Marks+" "+mark, orEmpty(f.Dirty)
			f.Dirty[mark] = 0
		}
		f.Written = untracked
		t.touch(f.volume)
		t.logVolume(f.pool, f.name)
		return none{}, nil
	})
	return err
}

// AddLayers implements hypervisor.Layers. Like libvirt, it takes each Top as it finds it, even if that isn't empty.
func (c *conn) AddLayers(ctx context.Context, uuid string, layers []hypervisor.Layer) error {
	layers = slices.Clone(layers)
	return c.updateDomain(ctx, "AddLayers", uuid, func(t *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		return t.addLayers(c.host, d, layers)
	})
}

// addLayers gives a domain the layers that it doesn't have yet.
func (t *txn) addLayers(h *host, d *domain, layers []hypervisor.Layer) error {
	renames, err := t.prepareLayers(h, d, layers)
	if len(renames) == 0 {
		return err
	}
	return t.switchDisks(h, d, renames)
}

// prepareLayers gives the layers that a domain lacks the history of their bases, and returns the changes of its disks.
func (t *txn) prepareLayers(h *host, d *domain, layers []hypervisor.Layer) ([]hypervisor.DiskRename, error) {
	var files []layerFiles
	var renames []hypervisor.DiskRename
	for _, l := range layers {
		f, err := t.w.findLayer(h, l)
		switch {
		case err != nil:
			return nil, err
		case d.diskIndex(l.Top) >= 0:
			continue
		case d.diskIndex(l.Base) < 0:
			return nil, fmt.Errorf("%w: it has no disk %s", hypervisor.ErrNotFound, l.Base)
		case t.w.findFile(h, f.top.BackingPath).volume != f.base.volume || f.top.Bytes != f.base.Bytes:
			return nil, fmt.Errorf("%w: %s is no overlay of %s", hypervisor.ErrRefused, l.Top, l.Base)
		}
		files, renames = append(files, f), append(renames, hypervisor.DiskRename{From: l.Base, To: l.Top})
	}
	if len(files) == 0 {
		return nil, nil
	}
	if err := h.requireNoMerge(d.Def.UUID); err != nil {
		return nil, err
	}
	if err := d.requireNoJob(); err != nil {
		return nil, err
	}
	for _, f := range files {
		f.top.takeHistory(f.base.volume)
		t.logVolume(f.top.pool, f.top.name)
	}
	return renames, nil
}

// takeHistory gives a volume the marks and the writeMark of the one whose place it takes.
func (v *volume) takeHistory(from *volume) {
	v.Marks, v.Dirty, v.Written, v.Booted = from.Marks, maps.Clone(from.Dirty), from.Written, from.Booted
}
