package takeover

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The files of a replica have no label and no domain, and are named like disks. Only the record knew whether they were
// complete, so a takeover never brings a replica back.

// replicaFile matches the names that the bases, layers and temporary files of a replica can have, and captures the UUID
// of the guest or volume.
var replicaFile = lazy.Regexp(`^np-([0-9a-f-]{36})-` +
	`(?:(?:root|ephemeral|data|volume|scratch|top)\d*(?:-.+)?\.qcow2|.+\.layer)$`)

// replicatedInstances returns the instances whose blocks ask for a replica.
func replicatedInstances(s *spec.Spec) map[spec.Address]bool {
	wanted := map[spec.Address]bool{}
	for i := range s.Instances {
		if s.Instances[i].Replica != nil {
			wanted[s.Instances[i].Address] = true
		}
	}
	return wanted
}

// isOnReplica reports whether a domain is off and has files of its instance's recorded replica. That is a definition
// which has arrived late, because no undo deletes those files.
func (t *takeover) isOnReplica(host spec.Address, d *hypervisor.Domain, recorded *state.Instance) bool {
	r := t.st.ReplicaOf(recorded)
	return d.Power == hypervisor.PowerOff && t.st.Busy(recorded.Address) == nil &&
		slices.ContainsFunc(d.Disks, func(file string) bool { return r.Has(host, file) })
}

// freezeOnReplicas freezes the guests that are off, and that were found on an unrecorded host by one of several
// definitions. That may be a late one on a replica which the record has lost.
func (t *takeover) freezeOnReplicas() {
	for uuid, f := range t.found {
		recorded := t.recorded[uuid]
		if t.replicated[f.inst.Address] && f.definitions > 1 && len(f.active) == 0 &&
			(recorded == nil || recorded.Host != f.inst.Host && t.stuck[recorded.Address] == nil) {
			f.inst.Phase = state.Frozen
			f.inst.Why = "it is off and defined on several hosts, of which one may have only its replica"
		}
	}
}

// isReplicaLabel reports whether a label was left beside a volume's former file, which is a recorded replica's now.
func (t *takeover) isReplicaLabel(l *foundLabel) bool {
	return l.Volume != nil && slices.ContainsFunc(t.st.ReplicasOn(l.in.host), func(r *state.Replica) bool {
		return r.Has(l.in.host, l.Volume.Path)
	})
}

// guestsWithoutReplica returns the guests whose replica the record has lost, by their UUIDs and those of their volumes.
// It leaves out every guest whose own disks aren't certain: the files may then be all that is left of it.
func (t *takeover) guestsWithoutReplica() map[string]*state.Instance {
	working := map[spec.Address]bool{}
	for op := range t.st.Open() { // A backup has temporary files even after it has released its guest.
		working[op.WithGuest().Instance] = true
	}
	guests := maps.Clone(t.recorded)
	for uuid, f := range t.found {
		guests[uuid] = f.inst
	}
	owners := map[string]*state.Instance{}
	for uuid, in := range guests {
		if !t.replicated[in.Address] || t.st.ReplicaOf(in) != nil || in.Phase != state.Active || working[in.Address] ||
			t.domains[uuid] == nil || t.domains[uuid].host != in.Host || !t.hasOwnDisks(in) {
			continue
		}
		owners[uuid] = in
		for _, d := range in.AttachedVolumes() {
			owners[d.Volume.UUID] = in
		}
	}
	return owners
}

// hasOwnDisks reports whether the guest's domain has all its disks, and no listing of a pool lacks one.
func (t *takeover) hasOwnDisks(in *state.Instance) bool {
	return !slices.ContainsFunc(in.ReplicatedDisks(), func(d state.NamedDisk) bool {
		pool := t.pools[state.PoolKey(in.Host, in.PoolOf(d.Disk))]
		return t.fileUsers[d.Path] == "" || pool == nil || pool.files[path.Base(d.Path)].Name == ""
	})
}

// disksLeftOn returns the names of the disks that an outdated record has on a host which their guests have left.
func (t *takeover) disksLeftOn(host spec.Address) (names []string) {
	for _, a := range t.st.Residents(host) {
		was, _ := t.st.Instances.Get(string(a))
		if f := t.found[was.UUID]; f != nil && f.inst.Host != host && f.inst.KeptSource() == nil {
			for _, d := range was.ReplicatedDisks() {
				names = append(names, path.Base(d.Path))
			}
		}
	}
	return names
}

// collectReplicaLeftovers finds the unexplained files that lost replicas have left in local pools, for the trash. Among
// them may be disks that their guests have left behind, which were in the lost record's trash.
func (t *takeover) collectReplicaLeftovers(found *state.RecordFound) {
	if len(t.replicated) == 0 {
		return
	}
	owners, files := t.guestsWithoutReplica(), map[*state.Instance][]state.ReplicaFile{}
	for _, key := range slices.Sorted(maps.Keys(t.pools)) {
		p, used := t.pools[key], t.usedFiles(key, *found)
		for _, name := range t.disksLeftOn(p.host) {
			delete(used, name)
		}
		for _, name := range slices.Sorted(maps.Keys(p.files)) {
			file, match := p.files[name].Path, replicaFile().FindStringSubmatch(name)
			if match == nil || p.pool.Shared || used[name] || p.explained[name] || t.fileUsers[file] != "" {
				continue
			}
			// On its own host, a file that is named like a disk is one that it had before, and no replica.
			if in := owners[match[1]]; in != nil && (p.host != in.Host || disk.IsAuxiliary(name)) {
				p.explained[name] = true
				files[in] = append(files[in], state.ReplicaFile{Host: p.host, Pool: p.pool, Path: file})
			}
		}
		t.noteFormerFiles(p, used, owners)
	}
	var names []string
	for _, uuid := range slices.Sorted(maps.Keys(owners)) {
		in := owners[uuid]
		if uuid == in.UUID && len(files[in]) > 0 {
			found.Leftovers = append(found.Leftovers, state.ReplicaLeftovers{
				Instance: in.Address, UUID: uuid, Files: files[in],
			})
			names = append(names, string(in.Address))
		}
	}
	if slices.Sort(names); len(names) > 0 {
		t.notes = append(t.notes, fmt.Sprintf("the replicas of %s go to the trash, with any disks that these guests "+
			"have left on other hosts: only the lost record knew which is which; the next apply makes new replicas, "+
			"and `novaplan trash delete` frees the room", phrase.List(names, maxNamedFiles)))
	}
}

// noteFormerFiles names the unused files of a pool that may be former disks of adopted guests, which were their
// replicas. They have kept their names, so only their sizes hint at that.
func (t *takeover) noteFormerFiles(p *foundPool, used map[string]bool, owners map[string]*state.Instance) {
	sizes := map[int64]bool{}
	for _, in := range owners {
		for _, d := range in.ReplicatedDisks() {
			if in.Found != nil && in.Host != p.host && in.PoolOf(d.Disk).Dir() == p.pool.Dir() {
				sizes[d.Bytes] = true
			}
		}
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(p.files)) {
		v := p.files[name]
		if image, _ := disk.KeyOf(name); sizes[v.Bytes] && v.Format == disk.CopyFormat && image == "" &&
			!used[name] && !p.explained[name] && !instanceFile().MatchString(name) && t.fileUsers[v.Path] == "" {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		t.notes = append(t.notes, fmt.Sprintf("in %s no domain has %s: these may be former disks of adopted guests "+
			"that were their replicas, and may be half merged; delete those that are",
			t.describePool(p), phrase.List(names, maxNamedFiles)))
	}
}
