package takeover

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// seenDomain is the most relevant domain of an instance: an active one, or else the one with the highest generation.
type seenDomain struct {
	name       string
	host       spec.Address
	generation uint64
	active     bool
}

// noteDomain notes a domain of the fleet.
func (t *takeover) noteDomain(host spec.Address, d *hypervisor.Domain) {
	now := &seenDomain{name: d.Name, host: host, generation: d.Stamp.Generation, active: d.Power.Active()}
	old := t.domains[d.UUID]
	if old == nil || now.active && !old.active || now.active == old.active && now.generation > old.generation {
		t.domains[d.UUID] = now
	}
}

// selectLabelled decides from the labels which snapshots, volumes and shelved instances to record. It takes nothing
// that might be out of date: nothing at all while a host is unread, and no shelved instance that also has a domain.
// Skipped files are noted.
func (t *takeover) selectLabelled(seen *observed.Fleet) state.RecordFound {
	var found state.RecordFound
	if !t.hasReadAllHosts() {
		t.survey.Pools = nil // No conclusions were drawn from the pools.
		for _, name := range t.use {
			t.refuseUse(name, "not all hosts were read")
		}
		return found
	}
	newest := map[spec.Address]*foundLabel{}
	t.volumes = t.indexVolumes()
	t.chooseFiles()
	for _, l := range t.sortedLabels() {
		if t.findTrash(l, false) != nil || t.isReplicaLabel(l) {
			continue
		}
		l.past = t.historyOf(l)
		t.useRecordedAddress(l)
		reason := t.checkOwner(l, seen)
		if reason == "" {
			reason = t.keepIfNewest(l, newest)
		}
		if reason != "" {
			t.skipLabel(l, reason)
		}
	}
	for _, a := range slices.Sorted(maps.Keys(newest)) {
		newest[a].addTo(&found)
		t.takeFirmware(newest[a])
	}
	for i := range found.Shelved {
		t.checkReplica(&found.Shelved[i])
	}
	t.spareUnreadable()
	found.Spared = t.spared
	t.collectReplicaLeftovers(&found)
	t.collectBases(&found)
	t.noteUnlabelled(found)
	t.noteLostVolumes(found)
	t.noteReplacedFiles(found)
	return found
}

// checkReplica forgets a replica whose files aren't where the label says.
func (t *takeover) checkReplica(s *state.Shelved) {
	if s.Replica == nil {
		return
	}
	p := t.pools[state.PoolKey(s.Replica.Host, s.Pool)]
	if p == nil || slices.ContainsFunc(s.Replica.Images, func(image state.DiskImage) bool {
		return p.checkFile(image.Disk, image.FileBytes) != ""
	}) {
		s.Replica = nil
	}
}

// addTo adds the label's subject to found, on the host that listed it.
func (l *foundLabel) addTo(found *state.RecordFound) {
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
		v.Host = l.in.host
		if l.in.pool.Traits().Grows { // A logical volume is larger than was asked for.
			v.Bytes = l.in.files[path.Base(v.Path)].Bytes
		}
		found.Volumes = append(found.Volumes, v)
	}
}

// checkOwner returns a reason if the label may belong to another fleet of the same name, which is possible in a shared
// pool. Otherwise it returns "".
func (t *takeover) checkOwner(l *foundLabel, seen *observed.Fleet) string {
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

// keepIfNewest stores the label in newest if its subject is unrecorded and the newest for its address. It returns the
// reason for skipping the label, or "".
func (t *takeover) keepIfNewest(l *foundLabel, newest map[spec.Address]*foundLabel) string {
	recorded, reason := false, ""
	switch {
	case t.chosen[l.address()] != nil:
		return t.keepIfChosen(l, newest)
	case l.Snapshot != nil:
		recorded, reason = t.checkSnapshot(l)
	case l.Shelved != nil:
		recorded, reason = t.checkShelved(l)
	case l.Volume != nil:
		recorded, reason = t.checkVolume(l)
	}
	if recorded || reason != "" {
		return reason
	}
	old := newest[l.address()]
	if old != nil && !l.isNewerThan(old) {
		return t.explainChoice(old, l)
	}
	newest[l.address()] = l
	if old != nil {
		t.skipLabel(old, t.explainChoice(l, old))
	}
	return ""
}

// explainChoice says why a label is skipped for another of its address. Any two files of a volume may have been in use
// in either order, unless one was left on a dead host and the other has come into use since.
func (t *takeover) explainChoice(taken, skipped *foundLabel) string {
	if taken.Volume == nil || taken.Volume.Incarnation != skipped.Volume.Incarnation ||
		skipped.past == wasHeld && taken.past > wasTrashed {
		return "there is a newer one"
	}
	return fmt.Sprintf("%s in %s is taken instead, but novaplan can't tell which is newer, so compare them; %s",
		path.Base(taken.Volume.Path), t.describePool(taken.in), t.adviseUse(t.nameFileOf(skipped)))
}

// address returns the address of the label's subject. Subjects of different kinds never share an address.
func (l *foundLabel) address() spec.Address {
	switch {
	case l.Snapshot != nil:
		return l.Snapshot.Address
	case l.Shelved != nil:
		return l.Shelved.Instance.Address
	}
	return l.Volume.Address
}

func (l *foundLabel) isNewerThan(old *foundLabel) bool {
	switch {
	case l.Snapshot != nil:
		return l.Snapshot.At.After(old.Snapshot.At)
	case l.Shelved != nil:
		return isNewerInstance(&l.Shelved.Instance, &old.Shelved.Instance)
	case l.Volume.Incarnation == old.Volume.Incarnation:
		return l.past > old.past
	}
	return l.Volume.Incarnation > old.Volume.Incarnation
}

func isNewerInstance(a, b *state.Instance) bool {
	if a.Incarnation != b.Incarnation {
		return a.Incarnation > b.Incarnation
	}
	return a.Generation > b.Generation
}

// checkSuperseded returns a reason if something is, or may be, newer than the images of a shelved instance. Otherwise
// it returns "".
func (t *takeover) checkSuperseded(in *state.Instance) string {
	d := t.domains[in.UUID]
	if d != nil && !d.active && d.generation < in.Generation { // Its host was unreachable when the instance left.
		delete(t.found, in.UUID)
		t.skipDomain(d.host, fmt.Errorf("domain %s on %s is older than what %s had when it was shelved: "+
			"undefine it there (its disks stay), then run this again",
			d.name, t.Hosts.Name(t.st, d.host), in.Address))
		return "domain " + d.name + " is in the way"
	}
	if d != nil {
		return fmt.Sprintf("domain %s on %s is as new, or newer", d.name, t.Hosts.Name(t.st, d.host))
	}
	if !t.isFree(in.Address) {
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
			return fmt.Sprintf("domain %s is another incarnation of it", f.inst.Domain)
		}
	}
	return ""
}

// checkShelved reports whether the record already has the shelved instance, and returns any reason not to restore it.
func (t *takeover) checkShelved(l *foundLabel) (recorded bool, reason string) {
	in := &l.Shelved.Instance
	if reason := t.checkSuperseded(in); reason != "" {
		return false, reason
	}
	if l.Returning && len(t.survey.Gone) > 0 {
		return false, "it was coming back, and may have written to its disks on a host that is gone"
	}
	if has, ok := t.st.Shelved.Get(string(in.Address)); ok && has.Instance.Generation >= in.Generation {
		return true, ""
	}
	for _, image := range l.Shelved.Images {
		if reason := l.in.checkFile(image.Disk, image.FileBytes); reason != "" {
			return false, reason
		}
	}
	return false, ""
}

// checkSnapshot is checkShelved for a snapshot.
func (t *takeover) checkSnapshot(l *foundLabel) (recorded bool, reason string) {
	s := new(*l.Snapshot)
	s.Host = l.in.host
	if has, ok := t.st.Snapshots.Get(string(s.Address)); ok {
		switch {
		case has.IsSameAs(s) && !has.HasFilesOf(s): // A merge or a move lies between the two.
			return t.isWhole(has) || !t.isWhole(s), ""
		case has.Disk.Path == s.Disk.Path:
			return true, ""
		}
		return false, "the record has another snapshot of that name"
	}
	if base := t.findUnsealed(s); base != "" {
		return false, base + " no longer holds it"
	}
	if disk.IsInstant(s.Disk.Path) { // Its label is deleted before it is.
		if name := disk.HolderOf(path.Base(s.Disk.Path)); l.in.files[name].Name == "" {
			return false, "its volume " + name + " is gone"
		}
		return false, ""
	}
	return false, l.in.checkFile(s.Disk, s.FileBytes)
}

// skipLabel notes that the label's files are not taken over, and why.
func (t *takeover) skipLabel(l *foundLabel, reason string) {
	files, subject := l.Files(), string(l.address())
	if l.Shelved != nil {
		subject = "what " + subject + " was shelved as"
	}
	for _, name := range files {
		l.in.explained[name] = true
	}
	if l.Volume != nil && l.past.expires() {
		t.spare(l.in, l.Volume.Path)
	}
	t.notes = append(t.notes,
		fmt.Sprintf("%s, %s in %s, was left alone: %s",
			subject, strings.Join(files, ", "), t.describePool(l.in), reason))
}

// takeFirmware notes the UEFI variables and TPM state in a label that is recorded, unless their key is missing.
func (t *takeover) takeFirmware(l *foundLabel) {
	if l.Firmware == nil {
		return
	}
	if f, err := t.Operations.Firmware.Adopt(l.Cluster, *l.Firmware); err != nil {
		t.notes = append(t.notes, fmt.Sprintf("%s comes without its %s: %v", l.address(), l.Firmware.Noun(), err))
	} else {
		t.firmware = append(t.firmware, state.Command{NoteFirmware: &state.NoteFirmware{Put: f}})
	}
}
