package takeover

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// useRecordedAddress gives a label's volume the address that the record has for it, so that a rename doesn't make two
// volumes of one file.
func (t *takeover) useRecordedAddress(l *foundLabel) {
	if l.Volume == nil {
		return
	}
	for _, v := range t.st.Volumes.All() {
		if v.UUID == l.Volume.UUID {
			l.Volume.Address = v.Address
		}
	}
}

// checkVolume is checkShelved for a volume.
func (t *takeover) checkVolume(l *foundLabel) (recorded bool, reason string) {
	v := l.Volume
	if has, ok := t.st.Volumes.Get(string(v.Address)); ok && !t.replacesRecorded(l, has) {
		if has.UUID == v.UUID {
			return true, ""
		}
		return false, "the record has another volume of that name"
	}
	for _, f := range t.found {
		for _, d := range f.inst.AttachedVolumes() {
			switch {
			case d.Volume.UUID == v.UUID:
				return true, ""
			case d.Volume.Address == v.Address:
				return false, fmt.Sprintf("%s has another volume of that name", f.inst.Address)
			}
		}
	}
	if domain := t.fileUsers[v.Path]; domain != "" {
		return false, "domain " + domain + " has it"
	}
	if _, ok := l.in.files[path.Base(v.Path)]; !ok {
		return false, "its file is gone"
	}
	return false, ""
}

// replacesRecorded reports whether a label's file has taken the place of a recorded volume's, which an old record has
// missed: the volume was moved or restored, or deleted and made anew. The recorded file has then lost its label.
func (t *takeover) replacesRecorded(l *foundLabel, has *state.Volume) bool {
	pool := t.pools[state.PoolKey(has.Host, has.Pool)]
	if t.st.Level < state.LevelIdentity || pool == nil || l.Volume.Incarnation < has.Incarnation || !t.isDetached(has) {
		return false
	}
	return !slices.ContainsFunc(pool.labels, func(other *foundLabel) bool {
		return other.Volume != nil && other.Volume.Path == has.Path
	})
}

// isDetached reports whether neither an instance nor an operation has a recorded volume once the takeover has ended.
func (t *takeover) isDetached(v *state.Volume) bool {
	for op := range t.st.Open() {
		if op.Volume != nil && op.Volume.UUID == v.UUID {
			return false
		}
	}
	holder, attached := t.st.Instances.Get(string(v.Instance))
	for _, f := range t.found {
		if slices.ContainsFunc(f.inst.Disks, func(d state.Disk) bool {
			return d.Volume.UUID == v.UUID || d.Volume.Address == v.Address
		}) {
			return false
		}
		attached = attached && f.inst.Address != holder.Address
	}
	return !attached && t.fileUsers[v.Path] == ""
}

// noteLostVolumes adds a note for each recorded volume that has no file, and no successor among those found.
func (t *takeover) noteLostVolumes(found state.Restore) {
	for _, v := range t.st.Volumes.All() {
		pool := t.pools[state.PoolKey(v.Host, v.Pool)]
		isSuccessor := func(other state.Volume) bool { return other.Address == v.Address }
		if pool == nil || v.Making || !t.isDetached(v) || slices.ContainsFunc(found.Volumes, isSuccessor) {
			continue
		}
		if _, exists := pool.files[path.Base(v.Path)]; !exists {
			t.notes = append(t.notes, fmt.Sprintf("%s is in the record, but its file %s is not in %s: put the file "+
				"back, or give the volume up by applying once without its block",
				v.Address, path.Base(v.Path), t.describePool(pool)))
		}
	}
}
