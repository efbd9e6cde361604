package discover

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Folder is a path at which some host has a pool or a guest's disk.
type Folder struct {
	Path   string
	Guests []*Guest // the guests with a writable disk in the folder
	Views  []*View  // parallel to Fleet.Hosts
}

// View is a folder as one host sees it.
type View struct {
	Host  *Host
	Pool  hypervisor.FoundPool   // the zero value if libvirt has no pool for the folder
	Files []hypervisor.FoundFile // nil also if the folder is missing or can't be read
	Size  hypervisor.PoolInfo    // the zero value if no guest uses the folder, or the host doesn't tell
	// Storage is the same for all views that show the same files.
	Storage int

	later []hypervisor.FoundFile // Files once more, after every host has been read
}

// IsShared reports whether all hosts see the same files. For a single host, that means that it mounts them.
func (f *Folder) IsShared() bool {
	if len(f.Views) == 1 {
		return f.Views[0].Pool.Export != ""
	}
	return len(f.Views) > 1 && len(f.SharedWith(f.Views[0].Host)) == len(f.Views)-1
}

// SharedWith returns the other hosts that see the same files as h.
func (f *Folder) SharedWith(h *Host) (others []*Host) {
	own := slices.IndexFunc(f.Views, func(v *View) bool { return v.Host == h })
	for i, v := range f.Views {
		if i != own && v.Storage == f.Views[own].Storage {
			others = append(others, v.Host)
		}
	}
	return others
}

// FolderOf returns the folder that holds a file, or nil if it wasn't looked at.
func (f *Fleet) FolderOf(file string) *Folder {
	i, found := slices.BinarySearchFunc(f.Folders, path.Dir(file), func(folder *Folder, dir string) int {
		return strings.Compare(folder.Path, dir)
	})
	if !found {
		return nil
	}
	return f.Folders[i]
}

// Owns reports whether a disk is a file that its guest alone writes to.
func Owns(d hypervisor.FoundDisk) bool {
	return d.Path != "" && !d.Block && !d.CDROM && !d.ReadOnly && !d.Shareable && !hypervisor.IsCinderFile(d.Path)
}

// listFolders fills in Folders, without their files.
func (f *Fleet) listFolders(declared []spec.Pool) {
	byPath := map[string]*Folder{}
	folder := func(dir string) *Folder {
		if byPath[dir] == nil {
			byPath[dir] = &Folder{Path: dir}
			for i, h := range f.Hosts {
				byPath[dir].Views = append(byPath[dir].Views, &View{Host: h, Storage: i})
			}
		}
		return byPath[dir]
	}
	folder("/var/lib/libvirt/images")
	for _, p := range declared {
		if p.Shared && p.Traits().Files {
			folder(spec.CanonicalPath(p.Path))
		}
	}
	for i, h := range f.Hosts {
		for _, pool := range h.Pools {
			if spec.PoolTypeAt(pool.Path).Traits().Files {
				folder(pool.Path).Views[i].Pool = pool
			}
		}
		for _, g := range h.Guests {
			for _, d := range g.Found.Disks {
				for _, file := range append([]string{d.Path}, d.Backing...) {
					if path.IsAbs(file) && !strings.HasPrefix(file, "/dev/") {
						folder(path.Dir(file))
					}
				}
				if in := byPath[path.Dir(d.Path)]; in != nil && Owns(d) && !slices.Contains(in.Guests, g) {
					in.Guests = append(in.Guests, g)
				}
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(byPath)) {
		f.Folders = append(f.Folders, byPath[dir])
	}
}

// surveyFolders reads every folder on every host, and finds out which hosts see the same files.
func (f *Fleet) surveyFolders(ctx context.Context, surveyors []hypervisor.StorageSurveyor, declared []spec.Pool) {
	f.listFolders(declared)
	for round := range min(2, len(f.Hosts)) {
		loop.Parallel(len(f.Hosts), parallel, func(i int) {
			for _, folder := range f.Folders {
				if v := folder.Views[i]; surveyors[i] != nil && round == 0 {
					v.Files = f.Hosts[i].listFolder(ctx, surveyors[i], folder.Path)
				} else if len(v.Files) > 0 {
					v.later = f.Hosts[i].listFolder(ctx, surveyors[i], folder.Path)
				}
			}
		})
	}
	for _, folder := range f.Folders {
		for i, v := range folder.Views {
			same := slices.IndexFunc(folder.Views[:i], func(o *View) bool { return folder.showSame(o, v) })
			if same >= 0 {
				v.Storage = folder.Views[same].Storage
			}
		}
	}
	loop.Parallel(len(f.Hosts), parallel, func(i int) {
		peeker, ok := surveyors[i].(poolPeeker)
		for _, folder := range f.Folders {
			if ok && len(folder.Guests) > 0 {
				pool := hypervisor.Pool{Path: folder.Path, Shared: folder.IsShared()}
				folder.Views[i].Size, _ = peeker.PeekPool(ctx, pool)
			}
		}
	})
}

// poolPeeker is a host that can read the size of a folder without creating a pool.
type poolPeeker interface {
	PeekPool(context.Context, hypervisor.Pool) (hypervisor.PoolInfo, error)
}

// Allocated returns the bytes that a file of the folder takes, or 0 if it wasn't listed.
func (v *View) Allocated(file string) int64 { return named(v.Files, path.Base(file)).Allocated }

// showSame reports whether two views are of one storage, by its export or by the times at which its files changed.
//
// A copy of a file has another ctime. A disk that is being written has a new one at each look, so each host is read
// twice: the two spans of time overlap if it is one file.
func (f *Folder) showSame(a, b *View) bool {
	if a.Pool.Export != "" && a.Pool.Export == b.Pool.Export {
		return true
	}
	// Hosts that were cloned from one disk have the same times on the files that came with it.
	if len(f.Guests) == 0 && strings.HasPrefix(f.Path, "/var/lib/libvirt/") {
		return false
	}
	sameName := func(x, y hypervisor.FoundFile) bool { return x.Name == y.Name }
	if !slices.EqualFunc(a.Files, b.Files, sameName) && !slices.EqualFunc(a.later, b.later, sameName) {
		return false
	}
	proven := false
	for _, file := range a.Files {
		a1, a2, b1, b2 := file, named(a.later, file.Name), named(b.Files, file.Name), named(b.later, file.Name)
		switch writers := f.runningOn(file.Path); {
		case slices.Contains(writers, a.Host) && slices.Contains(writers, b.Host):
			return false // QEMU's lock would have kept one of them from starting.
		case a1.Changed.IsZero() || a2.Changed.IsZero() || b1.Changed.IsZero() || b2.Changed.IsZero():
		case !a1.Changed.After(b2.Changed) && !b1.Changed.After(a2.Changed):
			proven = true
		case len(writers) == 0 && a1.Changed.Equal(a2.Changed) && b1.Changed.Equal(b2.Changed):
			return false // A network file system may show a file that is being written late, but not an idle one.
		}
	}
	return proven
}

// named finds a file among files that are in order of name. It returns the zero value if there is none.
func named(files []hypervisor.FoundFile, name string) hypervisor.FoundFile {
	i, found := slices.BinarySearchFunc(files, name, func(f hypervisor.FoundFile, name string) int {
		return strings.Compare(f.Name, name)
	})
	if !found {
		return hypervisor.FoundFile{}
	}
	return files[i]
}

// runningOn returns the hosts on which a running guest writes to a file.
func (f *Folder) runningOn(file string) (hosts []*Host) {
	for _, g := range f.Guests {
		writes := func(d hypervisor.FoundDisk) bool { return d.Path == file && Owns(d) }
		if g.Domain.Power.Active() && slices.ContainsFunc(g.Found.Disks, writes) {
			hosts = append(hosts, g.Host)
		}
	}
	return hosts
}

// listFolder returns the files of a folder, if the host has it. A timeout sets Err, lest the folder pass for empty.
func (h *Host) listFolder(ctx context.Context, surveyor hypervisor.StorageSurveyor, dir string) []hypervisor.FoundFile {
	if h.Err != nil {
		return nil
	}
	files, err := surveyor.SurveyFolder(ctx, dir)
	if hypervisor.TimedOut(err) != "" {
		h.Err = err
	}
	return files
}
