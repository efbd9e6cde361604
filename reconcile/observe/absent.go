package observe

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// RecordedCopies is like RecordedDisks, for the files of snapshots and of shelved instances.
func RecordedCopies(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	all := sync.OnceValue(func() fileNames {
		names := fileNames{}
		for _, s := range st.Snapshots.All() {
			for _, p := range s.AllParts() {
				names.add(s.Host, p.Pool, p.Disk.Path)
			}
		}
		for _, s := range st.Shelved.All() {
			for _, set := range s.Sets() {
				for _, image := range set.Images {
					names.add(set.Host, s.Pool, image.Disk.Path)
				}
			}
		}
		return names
	})
	return func(host spec.Address, pool spec.Pool) map[string]bool {
		return all()[state.PoolKey(host, state.NewPool(pool))]
	}
}

// peek lists the pool. A reinstalled host may have the recorded files in a folder that is no libvirt pool yet.
func (s *observedPool) peek(
	ctx context.Context, conn hypervisor.Storage, describe hypervisor.Selection,
) ([]hypervisor.Volume, error) {
	volumes, err := peekVolumes(ctx, conn, s.port(), describe)
	surveyor, can := conn.(hypervisor.StorageSurveyor)
	if !errors.Is(err, hypervisor.ErrNotFound) || !can || s.pool.Shared || !s.pool.Traits().Files ||
		len(s.recordedFiles)+len(s.recordedCopies) == 0 {
		return volumes, err
	}
	files, err := surveyor.SurveyFolder(ctx, s.pool.Path)
	for i := range files {
		volumes = append(volumes, files[i].Volume)
	}
	return volumes, err
}

// findAbsent compares a listing of the pool with the record.
func (s *observedPool) findAbsent(volumes []hypervisor.Volume) observed.Absence {
	found := 0
	for i := range volumes {
		if name := volumes[i].Name; s.recordedFiles[name] || s.recordedCopies[name] {
			found++
		}
	}
	if found == len(s.recordedFiles)+len(s.recordedCopies) {
		return observed.Absence{}
	}
	a := observed.Absence{Names: maps.Collect(maps.All(s.recordedFiles))}
	maps.Copy(a.Names, s.recordedCopies)
	for i := range volumes {
		delete(a.Names, volumes[i].Name)
	}
	a.Bare = found == 0 && s.pool.Traits().Files &&
		!slices.ContainsFunc(volumes, func(v hypervisor.Volume) bool { return strings.HasPrefix(v.Name, "np-") })
	return a
}

// shareAbsence passes the files that the lister of a shared pool lacks on to the other hosts. A bare folder may be the
// lister's own mount point, so then each host that hasn't confirmed the pool looks for itself.
func (ob Observer) shareAbsence(ctx context.Context, lister sharedView, all []sharedView) {
	for _, other := range all {
		switch {
		case other.absent.Bare:
		case !lister.absent.Bare:
			other.absent = lister.absent
		case other.borrowed == nil && other.doubt == "":
			ob.measure(ctx, other.visit, func(ctx context.Context) error { return other.list(ctx, nil) })
		}
	}
}

// noteAbsent adds a pool's absent files to an observation, except those that an operation is about to make.
func (ob Observer) noteAbsent(s *observedPool, o *observed.Host) {
	if len(s.absent.Names) == 0 {
		return
	}
	for _, op := range ob.Adoptions.record.Running() {
		if op.Action == state.SnapshotOrBackup || op.Action == state.CheckReady { // A recorded stop may queue behind it.
			continue
		}
		if op.Volume != nil {
			delete(s.absent.Names, path.Base(op.Volume.Path))
		}
		if in, ok := ob.Adoptions.record.Instances.Get(string(op.Instance)); ok {
			for _, d := range in.Disks {
				delete(s.absent.Names, path.Base(d.Path))
			}
		}
	}
	o.Absent = maps.Collect(maps.All(o.Absent))
	o.Absent[s.pool.Path] = s.absent
}
