package observe

import (
	"context"
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A scan opens every file of a pool, so one host scans a shared pool for all. Each of the others confirms that it has
// the same storage mounted, by opening a file that belongs to none of its own guests.

// PoolConfirmer is implemented by hosts that can confirm a pool without a scan. ConfirmPool reports whether the pool is
// active and writable and has a file, and false if only a scan can tell. It fails if the host doesn't respond.
// A networked pool is confirmed without a file, unless the host knows of a fault.
type PoolConfirmer interface {
	ConfirmPool(ctx context.Context, pool hypervisor.Pool, file string) (bool, error)
}

// confirmShared reports whether a host needn't scan a pool itself. If so, seen gets the last known size.
func (ob Observer) confirmShared(ctx context.Context, v *visit, seen *observedPool) (confirmed bool, err error) {
	confirmer, can := v.conn.(PoolConfirmer)
	known := recordedPool(ob.Recorded(v.block.Address), seen.pool.Path)
	if !can || !seen.pool.Shared || known == nil {
		return false, nil
	}
	if ob.Last != nil && ob.Last.SharedPools[seen.pool.Path] != nil {
		known = ob.Last.SharedPools[seen.pool.Path]
	} else if !ob.ShouldListShared(seen.pool.Path) {
		return false, nil
	}
	own := map[string]bool{}
	for i := range v.seen.Domains {
		for _, file := range v.seen.Domains[i].Disks {
			own[path.Base(file)] = true
		}
	}
	for name := range seen.recordedFiles {
		if !own[name] {
			if confirmed, err = confirmer.ConfirmPool(ctx, seen.port(), name); confirmed {
				seen.borrowed, seen.witness = known, path.Join(seen.pool.Path, name)
			}
			break
		}
	}
	return confirmed, err
}

func (s *observedPool) port() hypervisor.Pool { return disk.HostPool(state.NewPool(*s.pool)) }

// sharedView is a shared pool as one host has it.
type sharedView struct {
	*visit
	*observedPool
}

// maxListers is how many hosts in a row are asked to list a pool. After that, the fault is taken to be the storage's.
const maxListers = 3

// listShared lists a shared pool through one of the hosts, and passes the result on to all of them.
func (ob Observer) listShared(ctx context.Context, pool *spec.Pool, visits []*visit, o *observed.Fleet) {
	var scanned, confirmed, all []sharedView
	for _, v := range visits {
		i := slices.IndexFunc(v.pools, func(s observedPool) bool { return s.pool.Path == pool.Path })
		if i < 0 {
			continue
		}
		view := sharedView{v, &v.pools[i]}
		if all = append(all, view); view.borrowed != nil {
			confirmed = append(confirmed, view)
		} else if view.mayHaveOwnFiles(v.seen) {
			scanned = append(scanned, view)
		}
	}
	if pool.Traits().Networked {
		ob.measureNetworkedPool(ctx, pool, all, o)
		return
	}
	if !slices.ContainsFunc(all, func(s sharedView) bool { return !s.isSpotChecked }) {
		return
	}
	for _, s := range all { // Any of them may become the lister.
		if s.isSpotChecked {
			s.recordedFiles, s.recordedCopies = ob.Disks(s.block.Address, *pool), ob.Copies(s.block.Address, *pool)
		}
	}
	sizes, failures := ob.sharedSizes(visits), 0
	for _, lister := range slices.Concat(scanned, confirmed) {
		ob.measure(ctx, lister.visit, func(ctx context.Context) error { return lister.list(ctx, sizes) })
		if lister.listed && lister.witness == "" && len(confirmed) > 0 {
			if _, found := lister.files.written[confirmed[0].witness]; !found {
				continue // It has other storage under the path, and would report every disk as gone.
			}
		}
		if lister.listed {
			o.Listed = append(o.Listed, pool.Path)
			maps.Copy(o.Written, lister.files.written)
			ob.findSharedAlterations(ctx, lister, o)
		} else if lister.missing { // This host has no libvirt pool for the folder yet.
			continue
		} else if !lister.unlistable {
			if failures++; failures < maxListers {
				continue
			}
			return
		}
		figures := lister.inventory(recordedPool(ob.Recorded(lister.block.Address), pool.Path))
		o.SharedPools[pool.Path] = &figures
		ob.shareAbsence(ctx, lister, all)
		for _, other := range all {
			other.files, other.listed = lister.files, lister.listed
			if other.borrowed != nil {
				other.borrowed = &figures
			}
		}
		return
	}
}

func (s sharedView) list(ctx context.Context, sizes map[string]int64) error {
	if s.borrowed != nil {
		info, err := PeekPool(ctx, s.conn, s.port())
		if isUnresponsive(err) {
			return err
		} else if err != nil {
			return nil // The pool is no longer confirmed next time, and its fault is reported then.
		}
		s.info, s.borrowed = info, nil
	}
	return listFiles(ctx, s.conn, s.observedPool, sizes)
}

// sharedSizes returns the bytes that the hosts have measured for their guests' disks in shared pools, by path. For a
// host that isn't part of this observation, its last figures count.
func (ob Observer) sharedSizes(visits []*visit) map[string]int64 {
	hosts := map[spec.Address]*observed.Host{}
	if ob.Last != nil && (ob.Background || len(ob.Needed) > 0) {
		maps.Copy(hosts, ob.Last.Hosts)
	}
	for _, v := range visits {
		hosts[v.block.Address] = v.seen
	}
	sizes := map[string]int64{}
	for _, h := range hosts {
		for file, bytes := range h.SharedBytes {
			sizes[file] = max(sizes[file], bytes)
		}
	}
	return sizes
}
