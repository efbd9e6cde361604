package state

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// DiskReplica is the role of a replica's base in the trash. Its layers and the files of its rounds have the role of
// temporary copies, for which the gate looks for users too.
const DiskReplica = "replica"

// replicaPrefix begins the Trash.Operation of the entries with a replica's files.
const replicaPrefix = "replica-"

// replicaGrace is how long the trash keeps a replica that nobody needs. A round that was under way has ended by then.
const replicaGrace = 10 * time.Minute

// IsReplica reports whether the entry has files of a replica that was given up. They never become a disk again, because
// only the record could tell whether a base is complete.
func (trash *Trash) IsReplica() bool { return strings.HasPrefix(trash.Operation, replicaPrefix) }

// isInDoubt reports whether the disks on a host may be lost.
func (st State) isInDoubt(host spec.Address) bool {
	h, known := st.Hosts.Get(string(host))
	mode := st.HostMode(host)
	return !known || h.Gone || h.Unread || mode == spec.ModeFenced || st.HostFencing(host).Stage != HostUp
}

// mayBeOnlyCopy reports whether the entry is the replica of a guest whose own disks may be lost.
func (st State) mayBeOnlyCopy(trash *Trash) bool {
	in, exists := st.Instances.Get(string(trash.Instance))
	return trash.IsReplica() && exists && in.UUID == trash.UUID && st.isInDoubt(in.Host)
}

// replicaRetention returns how long the trash keeps the replica of a guest: briefly, unless it may be all that is left.
func (t *transition) replicaRetention(in *Instance) time.Duration {
	retention := t.retentionOf(in, in.Disks...)
	if t.isInDoubt(in.Host) {
		return retention
	}
	return min(retention, replicaGrace)
}

// giveUpReplica drops the replica of a recorded instance, if it has one. The files that the guest doesn't use go to the
// trash.
func (t *transition) giveUpReplica(in *Instance, retention time.Duration) {
	if r := t.ReplicaOf(in); r != nil {
		t.indexReplica(in, -1)
		t.Replicas = t.Replicas.Without(in.UUID)
		t.trashReplicaFiles(in, r, retention)
	}
}

// giveUpReplicas drops all replicas of an outdated record. Their bases may have been merged further since, or have
// become disks.
func (t *transition) giveUpReplicas() {
	for _, r := range t.Replicas.All() {
		if in, ok := t.Instances.Get(string(r.Instance)); ok {
			t.giveUpReplica(in, t.lostReplicaRetention(in))
		}
	}
}

// ReplicaLeftovers are the files of a guest's replica that a takeover has found, and that the record has lost.
type ReplicaLeftovers struct {
	Instance spec.Address  `json:"instance"`
	UUID     string        `json:"uuid"`
	Files    []ReplicaFile `json:"files"`
}

// IsHeldLeftover reports whether the entry is held and has files of ReplicaLeftovers.
func (trash *Trash) IsHeldLeftover() bool {
	return trash.IsHeld() && trash.IsReplica() && trash.Disks[0].Role != DiskReplica
}

// trashLeftovers moves files to the trash, unless their guest has got a replica meanwhile. They are held there, because
// the disks that it has left on a dead host look the same.
func (t *transition) trashLeftovers(all []ReplicaLeftovers) {
	for _, left := range all {
		if in, ok := t.Instances.Get(string(left.Instance)); ok && in.UUID == left.UUID && t.ReplicaOf(in) == nil {
			t.trashReplicaFiles(in, &Replica{Spent: left.Files}, t.lostReplicaRetention(in))
			t.holdReplicaFiles(in, func(*Trash) bool { return t.Level >= levelFailover })
		}
	}
}

// lostReplicaRetention returns how long the trash keeps a replica of which the record has lost track.
func (t *transition) lostReplicaRetention(in *Instance) time.Duration {
	return max(t.retentionOf(in, in.Disks...), spec.DefaultTrashRetention)
}

// followDisks takes from the replica of a recorded instance what is no copy of its present disks. If the guest was on
// another host before, nothing is.
func (t *transition) followDisks(before, in *Instance, retention time.Duration) {
	r := t.ReplicaOf(in)
	switch {
	case r == nil:
	case r.Host == in.Host || slices.ContainsFunc(r.Files(), in.uses):
		t.giveUpReplica(in, retention)
	case before.Host != in.Host:
		t.trashCopies(in, retention, everyDisk)
	case r.Copy != nil:
		isStale := func(d ReplicaDisk) bool { return !hasFile(in.Disks, d.Of) }
		if slices.ContainsFunc(r.Copy.Disks, isStale) {
			t.trashCopies(in, retention, isStale)
		}
	}
}

// replaceFound records a guest as it was found on a host. How it got there is unknown, so the trash keeps what it takes
// from the replica like a disk.
func (t *transition) replaceFound(in *Instance) {
	before, known := t.Instances.Get(string(in.Address))
	if known && before.UUID != in.UUID {
		t.giveUpReplica(before, t.retentionOf(before, before.Disks...))
	}
	t.setInstance(in)
	if known {
		t.followDisks(before, in, t.retentionOf(before, before.Disks...))
	}
}

// trashCopies moves the chosen disks of an instance's replica to the trash, and outdates the round that may be running.
// The mark stays, because it still serves the other disks.
func (t *transition) trashCopies(in *Instance, retention time.Duration, chosen func(ReplicaDisk) bool) {
	next := *t.ReplicaOf(in)
	if next.Copy != nil {
		kept, given := *next.Copy, *next.Copy
		kept.Disks = slices.DeleteFunc(slices.Clone(kept.Disks), chosen)
		given.Disks = slices.DeleteFunc(slices.Clone(given.Disks), func(d ReplicaDisk) bool { return !chosen(d) })
		t.trashReplicaFiles(in, &Replica{Copy: &given}, retention)
		next.Copy = &kept
		if len(kept.Disks) == 0 {
			next.Copy = nil
		}
	}
	next.Walks = slices.Clone(next.Walks)
	for i := range next.Walks { // An older copy of a disk may have the mark, and lack what the walk has read since.
		next.Walks[i].Mark, next.Walks[i].HasLostMark = "", true
	}
	t.setReplica(next)
}

func everyDisk(ReplicaDisk) bool { return true }

// spoilReplica gives up an instance's copy if a file is part of it. The guest may have written to that file.
func (t *transition) spoilReplica(in *Instance, host spec.Address, file string) {
	if t.isInCopy(in, host, file) {
		t.trashCopies(in, t.retentionOf(in, in.Disks...), everyDisk)
	}
}

// trashReplicaFiles moves the files of r to the trash, except those that the guest uses. Bases and other files get
// separate entries in each pool, because an entry ends as a whole if a base turns out to be the guest's disk.
func (t *transition) trashReplicaFiles(in *Instance, r *Replica, retention time.Duration) {
	var entries []*Trash
	for _, f := range r.Files() {
		if in.uses(f) || t.HasInTrash(f.Host, f.Pool, f.Path) {
			continue
		}
		d := r.trashedDisk(f)
		i := slices.IndexFunc(entries, func(e *Trash) bool {
			return e.Host == f.Host && e.Pool.Dir() == f.Pool.Dir() && e.Disks[0].Role == d.Role
		})
		if i < 0 {
			i = len(entries)
			entries = append(entries, &Trash{
				Instance: in.Address, UUID: in.UUID, Host: f.Host, Pool: f.Pool,
				At: t.Time, Expires: t.Time.Add(retention),
			})
		}
		entries[i].Disks = append(entries[i].Disks, d)
	}
	for _, e := range entries {
		for n, taken := 1, true; taken; n++ {
			e.Operation = fmt.Sprintf("%s%d.%d", replicaPrefix, t.Index, n)
			e.ID = in.UUID + "-" + e.Operation
			_, taken = t.Trash.Get(e.ID)
		}
		t.Trash = t.Trash.With(e.ID, e)
	}
}

// trashedDisk describes a file of the replica for the trash. A base that was an adopted guest's disk has kept a name
// that others may use again.
func (r *Replica) trashedDisk(f ReplicaFile) Disk {
	d := Disk{Role: "scratch", Path: f.Path, Format: "qcow2", Found: !strings.HasPrefix(path.Base(f.Path), "np-")}
	if r.Copy != nil && r.Copy.Host == f.Host {
		if i := slices.IndexFunc(r.Copy.Disks, func(c ReplicaDisk) bool { return c.Base == f.Path }); i >= 0 {
			d.Role, d.Bytes = DiskReplica, r.Copy.Disks[i].Bytes
		}
	}
	return d
}

// renameHosts edits the addresses of the hosts in a copy of a replica.
func (r *Replica) renameHosts(rename func(*spec.Address)) {
	renamed := func(files []ReplicaFile) []ReplicaFile {
		files = slices.Clone(files)
		for i := range files {
			rename(&files[i].Host)
		}
		return files
	}
	rename(&r.Host)
	if r.Copy != nil {
		r.Copy = new(*r.Copy)
		rename(&r.Copy.Host)
	}
	if r.Next != nil {
		r.Next = new(*r.Next)
		r.Next.Files = renamed(r.Next.Files)
	}
	r.Spent, r.Walks = renamed(r.Spent), slices.Clone(r.Walks)
	for i := range r.Walks {
		rename(&r.Walks[i].File.Host)
	}
}

// holdDiffering holds the entries with those bases of a former copy that a comparison has found to differ. Nothing shows
// whether they or the guest's disks have gone bad. c may be nil.
func (t *transition) holdDiffering(in *Instance, c *ReplicaCopy) {
	if !c.IsInDoubt() {
		return
	}
	t.holdReplicaFiles(in, func(trash *Trash) bool {
		return slices.ContainsFunc(c.Disks, func(d ReplicaDisk) bool { return d.Differs && hasFile(trash.Disks, d.Base) })
	})
}

// holdReplicaFiles holds the chosen ones of the entries that this transition has made of an instance's replica.
func (t *transition) holdReplicaFiles(in *Instance, chosen func(*Trash) bool) {
	for id, old := range t.Trash.Prefix(fmt.Sprintf("%s-%s%d.", in.UUID, replicaPrefix, t.Index)) {
		if !old.IsHeld() && chosen(old) {
			trash := *old
			trash.ID += heldSuffix
			t.Trash = t.Trash.Without(id).With(trash.ID, &trash)
		}
	}
}
