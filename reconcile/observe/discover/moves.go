package discover

import (
	"context"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

// judgeMoves completes the obstacles of all guests. to is parallel to Hosts.
func (f *Fleet) judgeMoves(ctx context.Context, to []*portability.Destination, declared []spec.Pool) {
	loop.Parallel(len(f.Hosts), parallel, func(i int) {
		for _, g := range f.Hosts[i].Guests {
			if g.IsStamped() || g.Err != nil {
				continue
			}
			judged := &portability.Guest{Domain: g.Domain, Found: g.Found, Adopted: true, Plugged: g.Domain.MACs}
			judged.Source = to[i].Host
			shared := map[string]bool{}
			for _, d := range g.Found.Disks {
				if pool := portability.PoolOfDevice(declared, d); pool != nil {
					judged.Pooled, shared[d.Path] = append(judged.Pooled, d.Path), pool.Shared
				}
			}
			judged.IsShared = func(file string) bool {
				folder := f.FolderOf(file)
				return shared[file] || isInSharedPool(declared, file) ||
					folder != nil && len(folder.SharedWith(g.Host)) > 0
			}
			g.Found.Obstacles, g.Unwelcome = judged.Obstacles(), f.findRefusal(ctx, judged, i, to)
		}
	})
}

// isInSharedPool reports whether a file is in the folder of a pool with shared = true. No migration copies such a file,
// whether or not the other hosts have mounted the folder yet.
func isInSharedPool(declared []spec.Pool, file string) bool {
	return slices.ContainsFunc(declared, func(p spec.Pool) bool {
		return p.Shared && p.Traits().Files && spec.CanonicalPath(p.Path) == path.Dir(file)
	})
}

// findRefusal returns the obstacles of one other host if all of them refuse a guest of the host at index own.
func (f *Fleet) findRefusal(
	ctx context.Context, g *portability.Guest, own int, to []*portability.Destination,
) (first []hypervisor.Obstacle) {
	for i, h := range f.Hosts {
		if i == own {
			continue
		}
		obstacles, _ := g.ObstaclesAt(ctx, to[i], state.Live)
		if len(obstacles) == 0 {
			return nil
		}
		if first == nil {
			first = obstacles
			for k := range first {
				first[k].Why = "no other host takes it; " + h.Target.Name + " " + first[k].Why
			}
		}
	}
	return first
}
