package observe

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// A listing of a shared pool costs as much as all its files. For a few guests it is enough to open theirs. A spot check
// can only confirm that all is well: whatever else it finds is left to the listing.

// spotCheck reports whether a shared directory was in order when it was last listed, is mounted on the host, and has
// the files of those Guests that are there. If so, seen gets the pool's last figures. It fails only if the host doesn't
// respond.
func (ob Observer) spotCheck(ctx context.Context, v *visit, seen *observedPool) (isWell bool, err error) {
	confirmer, can := v.conn.(PoolConfirmer)
	dir := seen.pool.Path
	if !can || ob.Guests == nil || !seen.pool.Shared || !seen.pool.Traits().Files || v.before == nil {
		return false, nil
	}
	altered := ob.Last.Altered[dir]
	if ob.Last.SharedPools[dir] == nil || altered.Any() || len(v.before.Absent[dir].Names) > 0 {
		return false, nil
	}
	witness := ob.findWitness(v.block.Address, dir)
	if witness == "" {
		return false, nil
	}
	if isWell, err = confirmer.ConfirmPool(ctx, seen.port(), path.Base(witness)); !isWell {
		return false, err
	}
	files, checked := map[string]bool{path.Base(witness): true}, map[string]bool{}
	for _, in := range ob.Guests {
		for _, d := range slices.Concat(in.Files(), in.AttachedVolumes()) {
			if path.Dir(d.Path) != dir {
				continue
			}
			files[path.Base(d.Path)] = true
			if in.Host == v.block.Address {
				if isWell, err = checkChain(ctx, v.conn, seen, observed.AsAllotted(in, d), checked); !isWell {
					return false, err
				}
			}
		}
	}
	seen.recordedFiles, seen.borrowed, seen.witness, seen.isSpotChecked = files, ob.Last.SharedPools[dir], witness, true
	return true, nil
}

// findWitness returns the path of a disk in a shared directory that belongs to another host's guest, or "".
func (ob Observer) findWitness(host spec.Address, dir string) string {
	record := ob.Adoptions.record
	for _, in := range record.Instances.All() {
		if in.Host == host || in.Phase != state.Active || record.Busy(in.Address) != nil {
			continue
		}
		if i := slices.IndexFunc(in.Disks, func(d state.Disk) bool { return path.Dir(d.Path) == dir }); i >= 0 {
			return in.Disks[i].Path
		}
	}
	return ""
}

// checkChain reports whether a disk has its recorded size, and whether the files that it stands on in its pool are
// whole. It skips the files in checked, and adds the others.
func checkChain(
	ctx context.Context, conn hypervisor.Storage, pool *observedPool, d state.Disk, checked map[string]bool,
) (isWell bool, err error) {
	ctx = hypervisor.WithMaxAge(ctx, DefaultFullRound) // The host opens the file, but doesn't scan the pool for it.
	for file := d.Path; path.Dir(file) == pool.pool.Path && !checked[file]; {
		checked[file] = true
		name := path.Base(file)
		found, err := conn.GetVolume(ctx, pool.port(), name)
		if err == nil && strings.HasPrefix(name, imagePrefix) {
			var marker hypervisor.Volume
			marker, err = conn.GetVolume(ctx, pool.port(), disk.MarkerOf(name))
			if disk.IsRefillingMarker(marker.Bytes) {
				return false, nil
			}
		}
		if isUnresponsive(err) {
			return false, err
		}
		var altered observed.Alterations
		if file == d.Path {
			altered.NoteSize(d, disk.Unmask(found, d.Format).Bytes)
		}
		if err != nil || altered.Any() {
			return false, nil
		}
		file = found.BackingPath
	}
	return true, nil
}
