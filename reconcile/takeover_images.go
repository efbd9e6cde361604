package reconcile

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// seenDomain is the newest definition of an instance that was seen, a running one before all.
type seenDomain struct {
	name       string
	host       spec.Address
	generation uint64
	active     bool
}

// sawDomain notes a domain of the fleet.
func (t *takeover) sawDomain(host spec.Address, d *hypervisor.Domain) {
	now := &seenDomain{name: d.Name, host: host, generation: d.Stamp.Generation, active: d.Power.Active()}
	old := t.domains[d.UUID]
	if old == nil || now.active && !old.active || now.active == old.active && now.generation > old.generation {
		t.domains[d.UUID] = now
	}
}

// takeImages decides by the labels in the pools which snapshots, volumes and shelved instances are recorded. Of an
// instance nothing is taken that may not be the newest: none while a host is silent, and none beside a domain. What is
// left alone is named.
func (t *takeover) takeImages(seen *planner.Observed) state.Restore {
	var found state.Restore
	if !t.lookedAtAll() || t.st.Level < state.LevelLifecycle {
		t.survey.Pools = nil // nothing is known by them yet
		return found
	}
	newest := map[spec.Address]*foundLabel{}
	for _, l := range t.sortedLabels() {
		if t.discarded(l) {
			continue
		}
		why := t.others(l, seen)
		if why == "" {
			why = t.newest(l, newest)
		}
		if why != "" {
			t.leaveFile(l, why)
		}
	}
	for _, a := range slices.Sorted(maps.Keys(newest)) {
		newest[a].restore(&found)
	}
	t.nameUnlabelled(found)
	return found
}

// restore adds what the label is of to what is recorded, at the host that sees it.
func (l *foundLabel) restore(found *state.Restore) {
	switch {
	case l.Snapshot != nil:
		s := *l.Snapshot
		s.Host = l.in.host
		found.Snapshots = append(found.Snapshots, s)
	case l.Shelved != nil:
		s := *l.Shelved
		s.Host, s.Instance.Host = l.in.host, l.in.host
		found.Shelved = append(found.Shelved, s)
	case l.Volume != nil:
		v := *l.Volume
		v.Host, v.Bytes = l.in.host, l.in.files[path.Base(v.Path)].Bytes
		found.Volumes = append(found.Volumes, v)
	}
}

// others says why an image may be another's: in a shared pool there may be those of another fleet with the same name.
func (t *takeover) others(l *foundLabel, seen *planner.Observed) string {
	if l.Cluster == t.st.ClusterID || t.former[l.Cluster] {
		return ""
	}
	for _, h := range seen.Hosts {
		if h.Reachable && l.Machine != "" && h.Inventory.UUID == l.Machine {
			return ""
		}
	}
	return "cluster " + l.Cluster + " made it, on a host that isn't in the spec"
}

// newest notes what the label is of when that is the newest of its address, or says why it isn't, or can't be known to
// be.
func (t *takeover) newest(l *foundLabel, newest map[spec.Address]*foundLabel) string {
	recorded, why := false, ""
	switch {
	case l.Snapshot != nil:
		recorded, why = t.snapshotKnown(l)
	case l.Shelved != nil:
		recorded, why = t.shelvedKnown(l)
	case l.Volume != nil:
		recorded, why = t.volumeKnown(l)
	}
	if recorded || why != "" {
		return why
	}
	const older = "there is a newer one"
	old := newest[l.address()]
	if old != nil && !l.later(old) {
		return older
	}
	if newest[l.address()] = l; old != nil {
		t.leaveFile(old, older)
	}
	return ""
}

// address is that of what the label is of. No two kinds share one.
func (l *foundLabel) address() spec.Address {
	switch {
	case l.Snapshot != nil:
		return l.Snapshot.Address
	case l.Shelved != nil:
		return l.Shelved.Instance.Address
	}
	return l.Volume.Address
}

func (l *foundLabel) later(old *foundLabel) bool {
	switch {
	case l.Snapshot != nil:
		return l.Snapshot.At.After(old.Snapshot.At)
	case l.Shelved != nil:
		return later(&l.Shelved.Instance, &old.Shelved.Instance)
	}
	return l.Volume.Incarnation > old.Volume.Incarnation
}

func later(a, b *state.Instance) bool {
	if a.Incarnation != b.Incarnation {
		return a.Incarnation > b.Incarnation
	}
	return a.Generation > b.Generation
}

// outlived says what is newer than the images of a shelved instance, or may be.
func (t *takeover) outlived(in *state.Instance) string {
	d := t.domains[in.UUID]
	if d != nil && !d.active && d.generation < in.Generation { // left on a host that was silent then
		delete(t.found, in.UUID)
		t.leave(d.host, fmt.Errorf("domain %s on %s is older than what %s had when it was shelved: "+
			"undefine it there (its disks stay), then run this again",
			d.name, t.c.hostName(t.st, d.host), in.Address))
		return "domain " + d.name + " is in the way"
	}
	if d != nil {
		return fmt.Sprintf("domain %s on %s is as new, or newer", d.name, t.c.hostName(t.st, d.host))
	}
	if !t.free(in.Address) {
		return "something is under way with " + string(in.Address)
	}
	if has, ok := t.st.Instances.Get(string(in.Address)); ok &&
		(has.UUID != in.UUID || has.Generation > in.Generation) {
		return "the record has a newer " + string(in.Address)
	}
	if has, ok := t.st.Shelved.Get(string(in.Address)); ok && has.Instance.UUID != in.UUID {
		return "the record has another " + string(in.Address)
	}
	for _, f := range t.found {
		if f.inst.Address == in.Address {
			return fmt.Sprintf("domain %s is another life of it", f.inst.Domain)
		}
	}
	return ""
}

// shelvedKnown reports whether the record has a shelved instance, and says what speaks against taking it.
func (t *takeover) shelvedKnown(l *foundLabel) (recorded bool, why string) {
	in := &l.Shelved.Instance
	if why := t.outlived(in); why != "" {
		return false, why
	}
	if l.Returning && len(t.survey.Gone) > 0 {
		return false, "it was coming back, and may have written to its disks on a host that is gone"
	}
	if _, ok := t.st.Shelved.Get(string(in.Address)); ok {
		return true, ""
	}
	for _, image := range l.Shelved.Images {
		if why := l.in.lacks(image.Disk, image.FileBytes); why != "" {
			return false, why
		}
	}
	return false, ""
}

func (t *takeover) snapshotKnown(l *foundLabel) (recorded bool, why string) {
	s := l.Snapshot
	if has, ok := t.st.Snapshots.Get(string(s.Address)); ok {
		if has.Disk.Path == s.Disk.Path {
			return true, ""
		}
		return false, "the record has another snapshot of that name"
	}
	return false, l.in.lacks(s.Disk, s.FileBytes)
}

func (t *takeover) volumeKnown(l *foundLabel) (recorded bool, why string) {
	v := l.Volume
	if has, ok := t.st.Volumes.Get(string(v.Address)); ok {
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
	if domain := t.uses[v.Path]; domain != "" {
		return false, "domain " + domain + " has it"
	}
	if _, ok := l.in.files[path.Base(v.Path)]; !ok {
		return false, "its file is gone"
	}
	return false, ""
}

// leaveFile says that something is left where it is, and why.
func (t *takeover) leaveFile(l *foundLabel, why string) {
	files, what := l.Files(), string(l.address())
	if l.Shelved != nil {
		what = "what " + what + " was shelved as"
	}
	for _, name := range files {
		l.in.told[name] = true
	}
	t.leftFiles = append(t.leftFiles,
		fmt.Sprintf("%s, %s in %s, was left alone: %s", what, strings.Join(files, ", "), t.where(l.in), why))
}
