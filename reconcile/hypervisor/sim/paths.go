package sim

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// file is a volume and where it is. The volume is nil if there is no such file.
type file struct {
	*volume
	pool *pool
	name string
}

// lock returns the lock that QEMU takes on the file, under whichever path it was opened.
func (f file) lock() diskLock { return diskLock{f.pool.host, path.Join(f.pool.path, f.name)} }

// maxLinks is how many symbolic links are followed in one path.
const maxLinks = 40

// resolve returns a path without symbolic links and in its shortest spelling.
func (h *host) resolve(at string) string {
	at = path.Clean(at)
	for i := 0; i < maxLinks && len(h.Links) > 0; i++ {
		link := at
		for h.Links[link] == "" && path.Dir(link) != link {
			link = path.Dir(link)
		}
		if h.Links[link] == "" {
			break
		}
		at = path.Join(h.Links[link], strings.TrimPrefix(at, link))
	}
	return at
}

// findFile returns the file that a path leads to on a host.
func (w *World) findFile(h *host, at string) file {
	dir, name := path.Split(h.resolve(at))
	dir = path.Clean(dir)
	if p := h.pools[dir]; p != nil && p.volumes[name] != nil {
		return file{p.volumes[name], p, name}
	}
	if p := w.shared[dir]; p != nil && p.volumes[name] != nil && !slices.Contains(h.Unmounted, p.top().path) {
		return file{p.volumes[name], p, name}
	}
	return file{}
}

// findDisk is findFile for callers that don't need the name.
func (w *World) findDisk(h *host, at string) (*pool, *volume) {
	f := w.findFile(h, at)
	return f.pool, f.volume
}

// describeAs describes a file under the path by which it was reached, as libvirt does.
func (f file) describeAs(want hypervisor.Pool, name string) hypervisor.Volume {
	v := f.describe(f.pool, f.name)
	v.Name, v.Path = name, path.Join(want.Path, name)
	return v
}

// listAs lists a pool under the path by which a host reached it, with the links to files that it has there.
func (w *World) listAs(h *host, want hypervisor.Pool, p *pool) []hypervisor.Volume {
	if p.kind().Traits().InstantSnapshots {
		return slices.DeleteFunc(p.list(), func(v hypervisor.Volume) bool { return isSnapshotPath(v.Path) })
	}
	if len(h.Links) == 0 {
		return p.withSubfolders(want, p.list())
	}
	names := slices.Collect(maps.Keys(p.volumes))
	for link := range h.Links {
		if h.resolve(path.Dir(link)) == p.path {
			names = append(names, path.Base(link))
		}
	}
	slices.Sort(names)
	var list []hypervisor.Volume
	for _, name := range slices.Compact(names) {
		if f := w.findFile(h, path.Join(p.path, name)); f.volume != nil {
			list = append(list, f.describeAs(want, name))
		}
	}
	return p.withSubfolders(want, list)
}

// Link makes a symbolic link on a host, to a file or a folder. Both paths are absolute.
func (w *World) Link(hostName, link, target string) {
	w.transact(func(t *txn) {
		h := w.host(hostName)
		if h.Links == nil {
			h.Links = map[string]string{}
		}
		dir := h.resolve(path.Dir(link))
		h.Links[path.Join(dir, path.Base(link))] = target
		t.logHost(h)
		if h.pools[dir] == nil && w.shared[dir] == nil {
			t.logPool(h.pool(dir))
		}
	})
}

// ShareFolder turns the local folders of that path on all hosts into one shared folder, as an administrator does who
// gathers their files on a file server and mounts that everywhere. Among files with the same name, a file that a domain
// of its host uses is kept, or else the first host's. The folder is the same one whether a pool calls it shared or not.
func (w *World) ShareFolder(dir string) {
	w.transactAs(Cause{IsDisaster: true}, func(t *txn) {
		shared := w.sharedPool(dir)
		shared.Covers = true
		t.logPool(shared)
		for _, h := range w.sortedHosts() {
			if p := h.pools[dir]; p != nil {
				t.gatherFiles(h, p, shared)
			}
		}
		shared.recountUsed()
		w.guests = w.indexGuests()
	})
}

// gatherFiles empties a host's local pool into a shared one.
func (t *txn) gatherFiles(h *host, from, to *pool) {
	used := map[*volume]bool{}
	for _, d := range h.domains {
		for _, disk := range d.currentDef().Disks {
			used[t.w.findFile(h, disk.Path).volume] = true
		}
	}
	for name, v := range from.volumes {
		if to.volumes[name] == nil || used[v] {
			to.volumes[name] = v
			t.logVolume(to, name)
		}
		delete(from.volumes, name)
		t.logVolume(from, name)
	}
	from.used = 0
	for _, sub := range from.subfolders {
		if sub.Made {
			gathered := t.makeSubfolder(to, path.Base(sub.path))
			t.gatherFiles(h, sub, gathered)
			gathered.recountUsed()
			t.setMade(sub, false)
		}
	}
}
