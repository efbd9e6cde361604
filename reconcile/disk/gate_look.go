package disk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// look holds the hosts' reports about the files of a batch.
type look struct {
	gate   Gate
	byName map[string][]*Target
	byInfo map[hypervisor.FileInfo][]*Target
	// configDrivesOnly spares the look at backing files and links, which would make each termination slow. A domain
	// that names a file like a config drive is taken to use it.
	configDrivesOnly bool
	ended            time.Time

	mu     sync.Mutex
	infos  map[*Target]hypervisor.FileInfo // of the files that exist, before their users were looked for
	users  map[*Target][]user
	doubts map[*Target]error // why a domain may use a file, although none is known to
	unread map[string]error  // by the name of the host
}

// user is a domain or an overlay that uses a file.
type user struct {
	clause  string  // such as "domain web on kvm1 uses it"
	overlay *Target // the user, if it is a file of the batch
}

// reference is a path that a domain or an overlay of a host names.
type reference struct {
	path    string
	by      string // "domain web", or the path of the overlay
	overlay *Target
	// isForeign means that somebody else may have written the path, so it may be a link or another spelling. That of
	// the UEFI variables doesn't count, because it leads nowhere until a domain's first start.
	isForeign bool
}

// parallelHosts is how many hosts are read at once.
const parallelHosts = 32

// lookAt finds the users of the files that aren't deleted yet.
func (g Gate) lookAt(ctx context.Context, files []*Target, deleted map[*Target]bool) *look {
	l := &look{
		gate: g, byName: map[string][]*Target{}, byInfo: map[hypervisor.FileInfo][]*Target{}, configDrivesOnly: true,
		infos: map[*Target]hypervisor.FileInfo{}, users: map[*Target][]user{}, doubts: map[*Target]error{},
		unread: map[string]error{},
	}
	viewers, own := map[string]Viewer{}, map[string][]*Target{}
	for _, v := range g.Viewers {
		viewers[v.Name] = v
	}
	for _, f := range files {
		if !deleted[f] && !f.isAuxiliary() {
			viewers[f.Through.Name], own[f.Through.Name] = f.Through, append(own[f.Through.Name], f)
			l.byName[f.Name] = append(l.byName[f.Name], f)
			l.configDrivesOnly = l.configDrivesOnly && RoleOf(f.Name) == hypervisor.DiskConfig
		}
	}
	l.askEach(viewers, func(v Viewer) error { return l.stat(ctx, v, own[v.Name]) })
	if len(l.infos) > 0 {
		pools := l.poolsToList(own)
		l.askEach(viewers, func(v Viewer) error { return l.findUsers(ctx, v, pools[v.Name]) })
	}
	l.ended = time.Now()
	return l
}

// askEach calls ask for each host that has answered so far, and notes those that fail.
func (l *look) askEach(viewers map[string]Viewer, ask func(Viewer) error) {
	var wait sync.WaitGroup
	slots, failed := make(chan struct{}, parallelHosts), maps.Clone(l.unread)
	for _, v := range viewers {
		if failed[v.Name] != nil {
			continue
		}
		slots <- struct{}{}
		wait.Go(func() {
			err := v.Err
			if err == nil {
				err = ask(v)
			}
			<-slots
			l.mu.Lock()
			defer l.mu.Unlock()
			l.unread[v.Name] = err
		})
	}
	wait.Wait()
}

func (l *look) stat(ctx context.Context, v Viewer, files []*Target) error {
	if len(files) == 0 {
		return nil
	}
	infos, err := l.statTargets(ctx, v.Host, files...)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range files {
		if info, ok := infos[f.Path()]; ok {
			l.infos[f], l.byInfo[info] = info, append(l.byInfo[info], f)
		}
	}
	return err
}

// statTargets describes those of the files that exist. Config drives get the zero FileInfo, which takes no scan.
// So do instant snapshots, which never change and have no other names.
func (l *look) statTargets(
	ctx context.Context, h hypervisor.Files, files ...*Target,
) (map[string]hypervisor.FileInfo, error) {
	var paths []string
	infos := map[string]hypervisor.FileInfo{}
	for _, f := range files {
		if l.configDrivesOnly || IsInstant(f.Path()) {
			infos[f.Path()] = hypervisor.FileInfo{}
		} else {
			paths = append(paths, f.Path())
		}
	}
	if len(paths) == 0 {
		return infos, nil
	}
	found, err := h.StatFiles(ctx, paths)
	maps.Copy(infos, found)
	return infos, err
}

// poolsToList returns, by host, the pools to search for overlays. One host lists a shared pool for all. If possible it
// is one that has just seen a file of the batch there, because another may have lost the share.
func (l *look) poolsToList(own map[string][]*Target) map[string][]hypervisor.Pool {
	pools, listed := map[string][]hypervisor.Pool{}, map[hypervisor.Pool]bool{}
	hosts := slices.DeleteFunc(slices.Sorted(maps.Keys(own)), func(host string) bool {
		return l.unread[host] != nil || l.configDrivesOnly
	})
	add := func(host string, p hypervisor.Pool) {
		if TraitsOf(p).Overlays && !(p.Shared && listed[p]) && !slices.Contains(pools[host], p) {
			pools[host], listed[p] = append(pools[host], p), true
		}
	}
	for _, host := range hosts {
		for _, f := range own[host] {
			if _, isSeen := l.infos[f]; isSeen {
				add(host, f.Pool)
			}
		}
	}
	for _, host := range hosts {
		for _, p := range l.gate.Pools {
			add(host, p)
		}
	}
	return pools
}

// doubtUnlisted keeps the disks of a shared pool that exist, but that a host hasn't listed. It may have lost the share,
// and then hasn't seen their overlays either.
func (l *look) doubtUnlisted(v Viewer, pool hypervisor.Pool, volumes []hypervisor.Volume) {
	listed := map[string]bool{}
	for i := range volumes {
		listed[volumes[i].Name] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for f := range l.infos {
		if f.Pool == pool && pool.Shared && (f.IsBase || ownName().MatchString(f.Name)) &&
			MayBeOverlay(f.Name) && !listed[f.Name] {
			l.doubts[f] = fmt.Errorf("%w: %s doesn't find it in %s; mount that share there", ErrUnread, v.Name, pool.Path)
		}
	}
}

// findUsers notes the files of the batch that a host's domains, and the overlays in some of its pools, refer to.
func (l *look) findUsers(ctx context.Context, v Viewer, pools []hypervisor.Pool) error {
	refs, err := l.domainReferences(ctx, v.Host)
	if err != nil {
		return err
	}
	for _, pool := range pools {
		volumes, err := v.Host.SelectVolumes(ctx, pool, MayBeOverlay)
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, hypervisor.ErrState) {
			return err // A pool that is missing or inactive isn't the file's own.
		}
		l.doubtUnlisted(v, pool, volumes)
		for _, overlay := range volumes {
			if overlay.BackingPath != "" && !mutant.ComparePaths {
				refs = append(refs, reference{path: overlay.BackingPath, by: overlay.Path, overlay: l.fileAt(v, overlay.Path)})
			}
		}
	}
	// Nobody gives a link the name of another of novaplan's files, so most references need no closer look.
	refs = slices.DeleteFunc(refs, func(r reference) bool {
		name := path.Base(r.path)
		return l.byName[name] == nil && (l.configDrivesOnly || ownName().MatchString(name))
	})
	var infos map[string]hypervisor.FileInfo
	if len(refs) > 0 && !l.configDrivesOnly && !mutant.ComparePaths {
		paths := make([]string, len(refs))
		for i, r := range refs {
			paths[i] = r.path
		}
		before := l.viewSharedFiles(ctx, v, refs)
		if infos, err = v.Host.StatFiles(ctx, slices.Compact(slices.Sorted(slices.Values(paths)))); err != nil {
			return err
		}
		l.noteDoubts(v, refs, infos, before, l.viewSharedFiles(ctx, v, refs)) // The share may come or go meanwhile.
	}
	l.noteUsers(v, refs, infos)
	return nil
}

func (l *look) noteUsers(v Viewer, refs []reference, infos map[string]hypervisor.FileInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range refs {
		clause := fmt.Sprintf("%s on %s uses it", r.by, v.Name)
		if f := l.fileAt(v, r.path); f != nil {
			l.users[f] = append(l.users[f], user{clause, r.overlay})
		}
		if info, exists := infos[r.path]; exists {
			for _, f := range l.byInfo[info] {
				name := path.Base(r.path)
				if name != f.Name && ownName().MatchString(name) && ownName().MatchString(f.Name) {
					continue // Two of our files, made within one tick of the kernel's clock.
				}
				l.users[f] = append(l.users[f], user{clause + " as " + r.path, r.overlay})
			}
		}
	}
}

// fileAt returns the file of the batch that a host knows by exactly this path, or nil.
func (l *look) fileAt(v Viewer, at string) *Target {
	for _, f := range l.byName[path.Base(at)] {
		if (f.Path() == at || l.configDrivesOnly) && (f.Shared || f.Through.Name == v.Name) {
			return f
		}
	}
	return nil
}

// domainReferences returns every file that the domains of a host use, now or from their next start.
func (l *look) domainReferences(ctx context.Context, h Host) ([]reference, error) {
	domains, err := h.ListDomains(ctx)
	var refs []reference
	for i := range domains {
		d := &domains[i]
		if d.UUID == l.gate.Owner {
			continue
		}
		files := d.Files()
		if d.Next != nil {
			files = slices.Concat(files, d.Next.Disks)
		}
		isForeign := !isPlain(d, files)
		if isForeign && !l.configDrivesOnly && !mutant.ComparePaths {
			more, err := h.BackingFiles(ctx, d.UUID)
			if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
				return nil, err
			}
			files = slices.Concat(files, more)
		}
		for _, file := range slices.Concat(files, []string{d.NVRAM}) {
			if file != "" {
				refs = append(refs, reference{path: file, by: "domain " + d.Name, isForeign: isForeign && file != d.NVRAM})
			}
		}
	}
	return refs, err
}

// isPlain reports whether novaplan has made a domain and all its files. Their backing files are then in their own
// pools, where the search for overlays finds them.
func isPlain(d *hypervisor.Domain, files []string) bool {
	return d.Stamp != nil && !d.Stamp.Adopted &&
		!slices.ContainsFunc(files, func(file string) bool { return !ownName().MatchString(path.Base(file)) })
}
