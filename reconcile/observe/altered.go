package observe

import (
	"context"
	"iter"
	"maps"
	"path"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// compareMeasured notes the disks of a host's guests that were measured with another size than the record has.
func (ob Observer) compareMeasured(v *visit, measured map[string]hypervisor.DiskSize) {
	for in := range ob.instancesOn(v.block.Address) {
		for _, d := range in.Disks {
			v.seen.Altered.NoteSize(observed.AsAllotted(in, d), measured[d.Path].Bytes)
		}
	}
}

func (ob Observer) instancesOn(host spec.Address) iter.Seq[*state.Instance] {
	return func(yield func(*state.Instance) bool) {
		record := ob.Adoptions.record
		for _, a := range record.Residents(host) {
			if in, ok := record.Instances.Get(string(a)); ok && in.Host == host && !yield(in) {
				return
			}
		}
	}
}

// instancesReaching returns the instances that may have disks in a pool of a host.
func (ob Observer) instancesReaching(host spec.Address, pool *spec.Pool) iter.Seq[*state.Instance] {
	if !pool.Shared {
		return ob.instancesOn(host)
	}
	return func(yield func(*state.Instance) bool) {
		for _, in := range ob.Adoptions.record.Instances.All() {
			if !yield(in) {
				return
			}
		}
	}
}

// findSharedAlterations is findAlterations for the host that has listed a shared pool.
func (ob Observer) findSharedAlterations(ctx context.Context, lister sharedView, o *observed.Fleet) {
	var found observed.Alterations
	ob.measure(ctx, lister.visit, func(ctx context.Context) error {
		return ob.findAlterations(ctx, lister.visit, lister.observedPool, &found)
	})
	if found.Any() {
		o.Altered = maps.Collect(maps.All(o.Altered))
		o.Altered[lister.pool.Path] = found
	}
}

// findAlterations compares the listing of a pool with the record. It notes the sizes of the disks that were described,
// and the backing files that are gone. It fails only if the host doesn't respond.
func (ob Observer) findAlterations(ctx context.Context, v *visit, s *observedPool, found *observed.Alterations) error {
	if !s.listed || len(s.recordedFiles) == 0 {
		return nil
	}
	files := newListing(s.volumes)
	images := files.surveyImages(ob.Adoptions.record, state.PoolKey(v.block.Address, state.NewPool(*s.pool)))
	suspects, unattached := map[string]bool{}, len(s.recordedFiles)
	for in := range ob.instancesReaching(v.block.Address, s.pool) {
		for _, d := range in.Disks {
			file := files[path.Base(d.Path)]
			if file == nil || in.PoolOf(d).Dir() != s.pool.Path {
				continue
			}
			unattached--
			found.NoteSize(observed.AsAllotted(in, d), disk.Unmask(*file, d.Format).Bytes)
			if s.pool.Traits().Overlays && images.mayLackBaseOf(in, d) {
				suspects[file.Name] = true
			}
		}
	}
	if unattached > 0 {
		ob.compareUnattached(s, files, found)
	}
	if len(suspects) == 0 {
		return nil
	}
	described, err := s.peek(ctx, v.conn, func(name string) bool { return suspects[name] })
	if isUnresponsive(err) {
		return err
	}
	again := newListing(described) // An image may have arrived since the first listing.
	for i := range described {
		file := &described[i]
		base := path.Base(file.BackingPath)
		if suspects[file.Name] && path.Dir(file.BackingPath) == path.Dir(file.Path) &&
			(again[base] == nil || files.isRefilling(base)) {
			found.NoteLostBase(path.Join(s.pool.Path, file.Name), file.BackingPath)
		}
	}
	return nil
}

func (ob Observer) compareUnattached(s *observedPool, files listing, found *observed.Alterations) {
	for _, v := range ob.Adoptions.record.Volumes.All() {
		if file := files[path.Base(v.Path)]; file != nil && v.Instance == "" && s.recordedFiles[file.Name] {
			found.NoteSize(v.DiskFor(nil), disk.Unmask(*file, v.Format).Bytes)
		}
	}
}

// listing holds the files of a pool by name.
type listing map[string]*hypervisor.Volume

func newListing(volumes []hypervisor.Volume) listing {
	files := make(listing, len(volumes))
	for i := range volumes {
		files[volumes[i].Name] = &volumes[i]
	}
	return files
}

// isRefilling reports whether a file is a cached image that is only partly put back.
func (files listing) isRefilling(name string) bool {
	marker := files[disk.MarkerOf(name)]
	return marker != nil && disk.IsRefillingMarker(marker.Bytes)
}

// imageSurvey is what the names in a pool tell of its images. Reading the header of every overlay would cost a call
// for each guest, so that is done only for those whose image may be gone.
type imageSurvey struct {
	record state.State
	files  listing
	whole  map[string]bool // by digest: the pool has a copy, and no sign that it has lost one
	bereft bool            // an image is gone that the record has seen in use
}

func (files listing) surveyImages(record state.State, poolKey string) imageSurvey {
	s := imageSurvey{record: record, files: files, whole: map[string]bool{}}
	slots := map[string]bool{} // the markers that have a volume
	for name := range files {
		if strings.HasPrefix(name, imagePrefix) && !strings.HasSuffix(name, imageMarker) {
			digest, _ := disk.KeyOf(name)
			s.whole[digest], slots[disk.MarkerOf(name)] = true, true
		}
	}
	for name, marker := range files {
		if strings.HasPrefix(name, imagePrefix) && strings.HasSuffix(name, imageMarker) &&
			(disk.IsRefillingMarker(marker.Bytes) || !slots[name] && !disk.IsRetiredMarker(marker.Bytes)) {
			digest, _ := disk.KeyOf(name)
			s.whole[digest] = false
		}
	}
	for _, image := range record.Images.Prefix(poolKey) {
		s.bereft = s.bereft || state.PoolKey(image.Host, image.Pool) == poolKey &&
			(files[image.Volume] == nil || files.isRefilling(image.Volume))
	}
	return s
}

// mayLackBaseOf reports whether only the header of a disk can tell that its backing file is there.
func (s imageSurvey) mayLackBaseOf(in *state.Instance, d state.Disk) bool {
	switch {
	case d.Found:
		return !d.Borrowed && d.Format != "raw"
	case !d.MayStandOnImage() || in.Found != nil || in.IsBlank() && d.Role != state.DiskRescue:
		return false
	case s.bereft || d.Role == state.DiskRescue:
		return true
	}
	if snapshot, ok := s.record.Snapshots.Get(string(in.Image)); ok && snapshot.Digest == in.ImageDigest &&
		s.files[path.Base(snapshot.Disk.Path)] != nil {
		return false
	}
	whole, known := s.whole[in.ImageDigest]
	if short, ok := s.whole[disk.ShortKey(in.ImageDigest)]; ok {
		return !short || known && !whole
	}
	return !whole
}
