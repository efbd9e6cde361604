package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// linkSubfolder ties a new pool to its parent if it is a subfolder; see hypervisor.IsSubfolder.
func (p *pool) linkSubfolder(poolAt func(string) *pool) {
	if hypervisor.IsSubfolder(path.Base(p.path)) {
		p.parent = poolAt(path.Dir(p.path))
		p.parent.subfolders = append(p.parent.subfolders, p)
	}
}

// top returns the pool that has the file system of p.
func (p *pool) top() *pool {
	if p.parent != nil {
		return p.parent
	}
	return p
}

// usedWithSubfolders returns the bytes that the files of a pool and of its subfolders take.
func (p *pool) usedWithSubfolders() int64 {
	used := p.used
	for _, sub := range p.subfolders {
		used += sub.used
	}
	return used
}

// findSubfolder is findPool for a subfolder, which must exist.
func (w *World) findSubfolder(h *host, want, parent hypervisor.Pool) (*pool, error) {
	top, err := w.findPool(h, parent)
	if err != nil {
		return nil, err
	}
	if sub := w.subfolderOf(top, path.Base(want.Path)); sub != nil {
		return sub, nil
	}
	return nil, fmt.Errorf("pool %s: %w", want.Path, hypervisor.ErrNotFound)
}

// subfolderOf returns the subfolder of a pool that has a name, or nil if none exists.
func (w *World) subfolderOf(top *pool, name string) *pool {
	pools := w.shared
	if top.host != "" {
		pools = w.host(top.host).pools
	}
	if sub := pools[path.Join(top.path, name)]; sub != nil && sub.Made {
		return sub
	}
	return nil
}

// poolToCreateIn is findPool, but makes a missing subfolder.
func (t *txn) poolToCreateIn(h *host, want hypervisor.Pool) (*pool, error) {
	parent, ok := want.Parent()
	if !ok {
		return t.w.findPool(h, want)
	}
	top, err := t.w.findPool(h, parent)
	if err != nil {
		return nil, err
	}
	return t.makeSubfolder(top, path.Base(want.Path)), nil
}

func (t *txn) makeSubfolder(top *pool, name string) *pool {
	sub := t.w.poolOf(top.host, path.Join(top.path, name))
	t.setMade(sub, true)
	return sub
}

func (t *txn) setMade(sub *pool, made bool) {
	if sub.Made != made {
		sub.Made = made
		t.logPool(sub)
	}
}

// removeSubfolder is DeleteVolume for a subfolder.
func (t *txn) removeSubfolder(h *host, parent hypervisor.Pool, name string) error {
	sub, err := t.w.findSubfolder(h, hypervisor.Pool{Path: path.Join(parent.Path, name)}, parent)
	if err != nil {
		return err
	}
	if len(sub.volumes) > 0 {
		return fmt.Errorf("folder %s: %w: it isn't empty", sub.path, hypervisor.ErrRefused)
	}
	t.setMade(sub, false)
	return nil
}

// withSubfolders adds the subfolders of a pool to a list of its files, under the path by which it was reached.
func (p *pool) withSubfolders(want hypervisor.Pool, list []hypervisor.Volume) []hypervisor.Volume {
	if len(p.subfolders) == 0 {
		return list
	}
	for _, sub := range p.subfolders {
		if name := path.Base(sub.path); sub.Made {
			list = append(list,
				hypervisor.Volume{Name: name, Path: path.Join(want.Path, name), Format: hypervisor.SubfolderFormat})
		}
	}
	slices.SortFunc(list, func(a, b hypervisor.Volume) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (p *pool) hasSubfolders() bool {
	return slices.ContainsFunc(p.subfolders, func(sub *pool) bool { return sub.Made })
}
