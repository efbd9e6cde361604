package takeover

import (
	"fmt"
	"path"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// volumeIndex finds the records, operations, labels and instances that refer to a volume.
type volumeIndex struct {
	busy     map[string]bool // UUIDs of the volumes that an operation works on
	labelled map[poolFile]bool
	// onReplica has the UUIDs of the volumes with a label beside a file that the old record knew as their replica's.
	onReplica map[string]bool
	// These hold found instances: by their own addresses, and by the UUIDs and addresses of their volumes.
	instances, byAddress map[spec.Address][]*foundInstance
	byUUID               map[string][]*foundInstance
}

type poolFile struct {
	pool *foundPool
	path string
}

func (t *takeover) indexVolumes() volumeIndex {
	x := volumeIndex{
		busy: map[string]bool{}, labelled: map[poolFile]bool{}, onReplica: map[string]bool{},
		instances: map[spec.Address][]*foundInstance{}, byAddress: map[spec.Address][]*foundInstance{},
		byUUID: map[string][]*foundInstance{},
	}
	for op := range t.st.Open() {
		if op.Volume != nil {
			x.busy[op.Volume.UUID] = true
		}
	}
	for _, p := range t.pools {
		for _, l := range p.labels {
			if l.Volume != nil {
				x.labelled[poolFile{p, l.Volume.Path}] = true
				x.onReplica[l.Volume.UUID] = x.onReplica[l.Volume.UUID] || t.historyOf(l) == wasReplica
			}
		}
	}
	for _, f := range t.found {
		x.instances[f.inst.Address] = append(x.instances[f.inst.Address], f)
		for _, d := range f.inst.AttachedVolumes() {
			x.byUUID[d.Volume.UUID] = append(x.byUUID[d.Volume.UUID], f)
			x.byAddress[d.Volume.Address] = append(x.byAddress[d.Volume.Address], f)
		}
	}
	return x
}

// firstTaken returns the first of some indexed instances that hasn't been skipped since, or nil.
func (t *takeover) firstTaken(indexed []*foundInstance) *foundInstance {
	for _, f := range indexed {
		if t.found[f.inst.UUID] == f {
			return f
		}
	}
	return nil
}

// checkVolume is checkShelved for a volume.
func (t *takeover) checkVolume(l *foundLabel) (recorded bool, reason string) {
	v := l.Volume
	if has, ok := t.st.Volumes.Get(string(v.Address)); ok && !t.replacesRecorded(l, has) {
		switch {
		case has.UUID != v.UUID:
			return false, "the record has another volume of that name"
		case path.Base(has.Path) == path.Base(v.Path), t.fileUsers[v.Path] != "":
		case l.past.expires(), t.isDetached(has) && (l.past == wasUnknown || t.poolOf(has) == nil):
			return false, "the record has its file " + has.Path + " instead, and can't tell which is newer, " +
				"so compare them; " + t.adviseUse(t.nameFileOf(l))
		}
		return true, ""
	}
	if t.firstTaken(t.volumes.byUUID[v.UUID]) != nil {
		return true, ""
	}
	if f := t.firstTaken(t.volumes.byAddress[v.Address]); f != nil {
		return false, fmt.Sprintf("%s has another volume of that name", f.inst.Address)
	}
	if domain := t.fileUsers[v.Path]; domain != "" {
		return false, "domain " + domain + " has it"
	}
	if trash, ok := t.st.Trash.Get(v.UUID); ok && trash.Volume != nil && !trash.Doubted {
		return false, "the volume was deleted, and the trash has its last file"
	}
	if _, ok := l.in.files[path.Base(v.Path)]; !ok {
		return false, "its file is gone"
	}
	return false, ""
}

// replacesRecorded reports whether a label's file has taken the place of a recorded volume's, which an old record has
// missed: the volume was moved or restored, or deleted and made anew. The recorded file has then lost its label, unless
// its host was dead. A label beside the replica's file suggests that too.
func (t *takeover) replacesRecorded(l *foundLabel, has *state.Volume) bool {
	if l.Volume.Incarnation < has.Incarnation || !t.isDetached(has) {
		return false
	}
	return t.hasLostLabel(has) || t.volumes.onReplica[has.UUID] && l.past > wasTrashed && l.Volume.Path != has.Path
}

// poolOf returns a recorded volume's pool, or nil if that wasn't read.
func (t *takeover) poolOf(v *state.Volume) *foundPool { return t.pools[state.PoolKey(v.Host, v.Pool)] }

// hasLostLabel reports whether a recorded volume's pool was read, and has no label for its file.
func (t *takeover) hasLostLabel(v *state.Volume) bool {
	pool := t.poolOf(v)
	return pool != nil && !t.volumes.labelled[poolFile{pool, v.Path}]
}

// isDetached reports whether neither an instance nor an operation has a recorded volume once the takeover has ended.
func (t *takeover) isDetached(v *state.Volume) bool {
	x := &t.volumes
	owner, attached := t.st.Instances.Get(string(v.Instance))
	isReleased := !attached || t.firstTaken(x.instances[v.Instance]) != nil || t.isOnNoHost(owner)
	return !x.busy[v.UUID] && t.firstTaken(x.byUUID[v.UUID]) == nil && t.firstTaken(x.byAddress[v.Address]) == nil &&
		isReleased && t.fileUsers[v.Path] == ""
}

// isOnNoHost reports whether a recorded instance has no domain, as after a termination that the record has missed.
func (t *takeover) isOnNoHost(in *state.Instance) bool {
	return t.domains[in.UUID] == nil && t.isFree(in.Address)
}

// noteLostVolumes adds a note for each recorded volume that has no file, and no successor among those found.
func (t *takeover) noteLostVolumes(found state.RecordFound) {
	succeeded := map[spec.Address]bool{}
	for i := range found.Volumes {
		succeeded[found.Volumes[i].Address] = true
	}
	for _, v := range t.st.Volumes.All() {
		pool := t.poolOf(v)
		owner, isAttached := t.st.Instances.Get(string(v.Instance))
		isLostWithOwner := isAttached && t.isOnNoHost(owner) // Plans name the missing disks of that guest.
		if pool == nil || v.Making || !t.isDetached(v) || isLostWithOwner || succeeded[v.Address] {
			continue
		}
		if _, exists := pool.files[path.Base(v.Path)]; !exists {
			t.notes = append(t.notes, fmt.Sprintf("%s is in the record, but its file %s is not in %s: put the file "+
				"back, or give the volume up by applying once without its block",
				v.Address, path.Base(v.Path), t.describePool(pool)))
		}
	}
}

// noteReplacedFiles names each file that stays behind because a found volume takes the place of a recorded one.
func (t *takeover) noteReplacedFiles(found state.RecordFound) {
	for _, v := range found.Volumes {
		old, ok := t.st.Volumes.Get(string(v.Address))
		if !ok {
			continue
		}
		pool := t.poolOf(old)
		if t.chosen[v.Address] != nil && !t.hasLostLabel(old) {
			continue // keepIfChosen has named it, unless its host is gone.
		}
		if !t.hasLostLabel(old) {
			t.notes = append(t.notes, fmt.Sprintf("%s gets the file %s on %s, which seems to have been in use since "+
				"the record was saved; its former file %s on %s was left alone; novaplan can't tell which is newer, "+
				"so compare them before a guest gets the volume; %s",
				v.Address, v.Path, t.Hosts.Name(t.st, v.Host), old.Path, t.Hosts.Name(t.st, old.Host),
				t.adviseUse(t.nameFile(old.Host, old.Pool, old.Path))))
		} else if pool.files[path.Base(old.Path)].Name != "" {
			t.notes = append(t.notes, fmt.Sprintf("%s has got the file %s since the record was saved; its former file "+
				"%s in %s was left alone, so delete it once you don't need it",
				v.Address, v.Path, old.Path, t.describePool(pool)))
		}
	}
}
