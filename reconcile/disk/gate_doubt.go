package disk

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// sharedView is what one host sees in the places of the batch's shared files.
type sharedView struct {
	files []*Target
	infos map[string]hypervisor.FileInfo
	err   error
}

// viewSharedFiles reads the files in shared folders through a host, if it has foreign paths that may lead there.
func (l *look) viewSharedFiles(ctx context.Context, v Viewer, refs []reference) (view sharedView) {
	if !slices.ContainsFunc(refs, func(r reference) bool { return r.isForeign }) {
		return view
	}
	var paths []string
	for f := range l.infos {
		if f.Shared && AreFiles(f.Pool) && f.Through.Name != v.Name {
			view.files, paths = append(view.files, f), append(paths, f.Path())
		}
	}
	if slices.Sort(paths); len(paths) > 0 {
		view.infos, view.err = v.Host.StatFiles(ctx, paths)
	}
	return view
}

// noteDoubts notes the files that a host's foreign paths may lead to once a missing mount is back.
func (l *look) noteDoubts(v Viewer, refs []reference, infos map[string]hypervisor.FileInfo, views ...sharedView) {
	refs = slices.DeleteFunc(slices.Clone(refs), func(r reference) bool {
		return !r.isForeign || !path.IsAbs(r.path) || xmlpatch.IsDevice(r.path)
	})
	doubt := func(f *Target, r reference) {
		l.doubts[f] = fmt.Errorf("it may be %w: %s on %s uses %s, which may lead to it once a missing mount is back; "+
			"mount that, or have the domain stop using that path", ErrInUse, r.by, v.Name, r.path)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, view := range views {
		for _, f := range view.files {
			instead, hasOldCopy := view.infos[f.Path()]
			mayLeadThere := func(r reference) bool {
				info, exists := infos[r.path]
				return !exists || hasOldCopy && info == instead || strings.HasPrefix(path.Clean(r.path), f.Pool.Path+"/")
			}
			switch {
			case view.err != nil:
				l.doubts[f] = fmt.Errorf("%w: %s doesn't say whether it sees it: %w", ErrUnread, v.Name, view.err)
			case instead == l.infos[f]:
			default:
				if at := slices.IndexFunc(refs, mayLeadThere); at >= 0 {
					doubt(f, refs[at])
				}
			}
		}
	}
	for _, r := range refs { // The host may see the pool, and lack a second mount of it.
		_, exists := infos[r.path]
		for _, f := range l.byName[path.Base(r.path)] {
			if !exists && ownName().MatchString(f.Name) && (f.Shared || f.Through.Name == v.Name) {
				doubt(f, r)
			}
		}
	}
}
