package firstspec

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

const libvirtImages = "/var/lib/libvirt/images"

// writePools writes the folders that are shared, or that look like a place for guests' disks. A guest whose folder has
// no block is adopted all the same.
func (w *writer) writePools() {
	for _, f := range w.fleet.Folders {
		everywhere := !slices.ContainsFunc(f.Views, func(v *discover.View) bool { return v.Pool.Name == "" })
		partly := !f.IsShared() && slices.ContainsFunc(w.fleet.Hosts, func(h *discover.Host) bool {
			return len(f.SharedWith(h)) > 0
		})
		used := len(f.Guests) > 1 || len(f.Guests) == 1 && f.Path == libvirtImages
		if f.IsShared() || !partly && (used || everywhere && !holdsOnlyMedia(f)) {
			w.writePool(f)
		}
	}
	if len(w.spec.Pools) == 0 {
		w.writePool(w.fleet.FolderOf(libvirtImages + "/disk"))
	}
}

// holdsOnlyMedia reports whether a folder is a pool that virt-install defines for installation media.
func holdsOnlyMedia(f *discover.Folder) bool {
	isISO := func(file hypervisor.FoundFile) bool { return path.Ext(file.Name) == ".iso" }
	return len(f.Guests) == 0 && f.Path != libvirtImages && (f.Path == "/var/lib/libvirt/boot" ||
		slices.ContainsFunc(f.Views, func(v *discover.View) bool {
			return slices.ContainsFunc(v.Files, isISO)
		}))
}

func (w *writer) writePool(f *discover.Folder) {
	name, origin := path.Base(f.Path), "libvirt's usual folder"
	var hosts []*discover.Host
	for _, v := range f.Views {
		if v.Pool.Name != "" {
			if hosts = append(hosts, v.Host); len(hosts) == 1 {
				name = v.Pool.Name
			}
		}
	}
	switch guests := "has disks of " + render.Count(len(f.Guests), "guest"); {
	case len(hosts) > 0 && len(f.Guests) > 0:
		origin = "libvirt's pool on " + w.hostList(hosts) + "; " + guests
	case len(hosts) > 0:
		origin = "libvirt's pool on " + w.hostList(hosts)
	case len(f.Guests) > 0:
		origin = guests
	case f.Path != libvirtImages:
		origin = "has files that guests read"
	}
	address := w.labels.take("pool", name)
	w.spec.Pools = append(w.spec.Pools, spec.Pool{Address: address, Path: f.Path, Shared: f.IsShared()})
	w.pools.linef("%s%s\npath = %s", header(address), remark(origin), quote(f.Path))
	if len(f.Views) > 1 || f.IsShared() {
		w.pools.linef("shared = %t%s", f.IsShared(), remark(describeSharing(f)))
	}
	w.pools.linef("}\n")
}

func describeSharing(f *discover.Folder) string {
	switch export := f.Views[0].Pool.Export; {
	case f.IsShared() && export != "":
		return "mounted from " + export
	case f.IsShared():
		return "all hosts see the same files, changed at the same times"
	case !slices.ContainsFunc(f.Views, func(v *discover.View) bool { return len(v.Files) > 0 }):
		return "it is empty, so this is a guess: write true if all hosts mount the same storage"
	}
	return "each host has files of its own, so a migration copies the disks"
}

// writeMissingPools writes the shared folders that the guests use and the folder lacks. It writes none if the folder
// leaves the pool of some disks unsaid, because one more pool could change where they go.
func (w *writer) writeMissingPools(guests []*discover.Guest) {
	s := &w.spec
	if len(s.Pools) < 2 && (len(s.Volumes) > 0 || slices.ContainsFunc(s.Instances, func(in spec.Instance) bool {
		return in.Adopt == nil
	})) {
		return
	}
	for _, g := range guests {
		for _, d := range g.Found.Disks {
			if f := w.fleet.FolderOf(d.Path); f != nil && f.IsShared() && w.poolOf(f) == nil {
				w.writePool(f)
			}
		}
	}
}

func (w *writer) poolOf(f *discover.Folder) *spec.Pool {
	i := slices.IndexFunc(w.spec.Pools, func(p spec.Pool) bool { return spec.CanonicalPath(p.Path) == f.Path })
	if i < 0 {
		return nil
	}
	return &w.spec.Pools[i]
}

// unsaidSharing returns an obstacle for each of a guest's folders that other hosts see although no pool says so. A
// move would try to copy the disk onto itself.
func (w *writer) unsaidSharing(g *discover.Guest) (obstacles []hypervisor.Obstacle) {
	for _, d := range g.Found.Disks {
		f := w.fleet.FolderOf(d.Path)
		isWritten := discover.Owns(d) || hypervisor.IsCinderFile(d.Path)
		if f == nil || !isWritten || len(f.SharedWith(g.Host)) == 0 || w.poolOf(f) != nil && w.poolOf(f).Shared {
			continue
		}
		o := hypervisor.Obstacle{
			Prevents: hypervisor.CanMove, Why: f.Path + " is shared, but no pool says so",
			Cure: fmt.Sprintf("write a pool with path = %s and shared = true", quote(f.Path)),
		}
		if !f.IsShared() {
			o.Why = f.Path + " is shared with " + w.hostList(f.SharedWith(g.Host)) + ", but not with all hosts"
			o.Cure = "mount it on all hosts, and " + o.Cure
		}
		obstacles = append(obstacles, o)
	}
	return obstacles
}
