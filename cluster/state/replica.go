package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Replica is the copy of a guest's local disks on another host, and the work on it.
type Replica struct {
	UUID     string       `json:"uuid"` // of the instance
	Instance spec.Address `json:"instance"`
	// Host is where the planner has placed it, and where its disks are allocated.
	Host spec.Address `json:"host"`
	// Since is when it was placed there.
	Since time.Time `json:"since"`
	// Version grows with every change, so that nobody changes a replica that they haven't read.
	Version uint64 `json:"version"`
	// Copy is nil until the first round has ended. After a new placement, it stays on its former host until then.
	Copy *ReplicaCopy `json:"copy,omitempty"`
	// Next names the files and the mark of the round that runs or comes next. Any of them may exist.
	Next *ReplicaRound `json:"next,omitempty"`
	// Walks are the work on disks whose changes are unknown. They need levelDefaults.
	Walks []ReplicaWalk `json:"walks,omitempty"`
	// Spent are the files of earlier rounds that are still to be deleted. None has the only copy of any data.
	Spent []ReplicaFile `json:"spent,omitempty"`
	// SpentMarks are the marks that the guest's disks may still have, and that nothing needs.
	SpentMarks []string `json:"spent_marks,omitempty"`
}

// ReplicaCopy is all disks of a guest as they were at one instant.
type ReplicaCopy struct {
	Host  spec.Address  `json:"host"`
	At    time.Time     `json:"at"` // no later than that instant
	Disks []ReplicaDisk `json:"disks"`
	// Mark is the bitmap in the guest's disks that has at least all writes since At, or "" if there is none.
	Mark string `json:"mark,omitempty"`
}

// ReplicaDisk is one disk of a ReplicaCopy. Its content is Layer laid over Base. Base alone may be half merged, and
// counts for nothing while the record names a Layer.
type ReplicaDisk struct {
	Of    string `json:"of"` // the path of the guest's disk
	Pool  Pool   `json:"pool"`
	Base  string `json:"base"`            // a path
	Layer string `json:"layer,omitempty"` // a path; the file is deleted only once the record has stopped naming it
	Bytes int64  `json:"bytes"`           // the virtual size
	// Fingerprint changes with any write to Layer, or to Base if there is no Layer. It is "" if it isn't known.
	// After an undo that couldn't read the file, it lists all that the file may have, separated by spaces.
	Fingerprint string `json:"fingerprint,omitempty"`

	// Doubt says in a clause why the files may not be what the guest's disk was. They stay as they are until a full copy
	// replaces them, and only a person can start the guest on them.
	Doubt string `json:"doubt,omitempty"`
	// Differs is set if a comparison has raised the doubt. The trash then holds the files, once they are replaced.
	Differs bool `json:"differs,omitempty"`
	// Compared is when the last complete comparison with the guest's disk, or the last full copy, has begun.
	Compared  time.Time         `json:"compared,omitzero"`
	Comparing ReplicaComparison `json:"comparing,omitzero"`
}

// ReplicaWalk fills a file with a disk, or compares it with one, a range at a time. No guest can start on it. Up to the
// byte Reached, the disk differs from the file only where Mark says so.
type ReplicaWalk struct {
	Of    string      `json:"of"` // the path of the guest's disk
	Bytes int64       `json:"bytes"`
	File  ReplicaFile `json:"file"`
	// IsNew says that File is to become a base, and is filled up to the byte Filled. Otherwise it is the base of the copy.
	IsNew       bool   `json:"is_new,omitempty"`
	Filled      int64  `json:"filled,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"` // of File; "" while that is written to
	Mark        string `json:"mark"`
	Reached     int64  `json:"reached,omitempty"`
	// HasLostMark says that File may have blocks anywhere of which Mark knows nothing, so all of it is compared.
	HasLostMark bool `json:"has_lost_mark,omitempty"`
}

// ReplicaRound is the names that one attempt at a round may use.
type ReplicaRound struct {
	Token string        `json:"token"`
	Files []ReplicaFile `json:"files"`
}

// Mark returns the mark that the round sets. It begins like every mark of novaplan.
func (r *ReplicaRound) Mark() string { return "novaplan-replica-" + r.Token }

// LiveMarks returns the marks of the copy, of the next round and of the walks.
func (r *Replica) LiveMarks() (marks []string) {
	if r.Copy != nil && r.Copy.Mark != "" {
		marks = append(marks, r.Copy.Mark)
	}
	if r.Next != nil {
		marks = append(marks, r.Next.Mark())
	}
	for _, w := range r.Walks {
		if w.Mark != "" {
			marks = append(marks, w.Mark)
		}
	}
	return marks
}

// spendMarks adds the marks to SpentMarks that only the replica's earlier version needed. That may be nil.
func (r *Replica) spendMarks(earlier *Replica) {
	if earlier != nil {
		r.SpentMarks = slices.DeleteFunc(slices.Concat(r.SpentMarks, earlier.LiveMarks()), func(mark string) bool {
			return slices.Contains(r.LiveMarks(), mark)
		})
	}
	if len(r.SpentMarks) == 0 {
		r.SpentMarks = nil
	}
}

// ReplicaFile is a file that a round makes.
type ReplicaFile struct {
	Host spec.Address `json:"host"`
	Pool Pool         `json:"pool"`
	Path string       `json:"path"`
}

// ReplicaOf returns the replica of an instance, or nil.
func (st State) ReplicaOf(in *Instance) *Replica {
	r, _ := st.Replicas.Get(in.UUID)
	return r
}

// ReplicatedDisks returns the disks that a replica has: those with the guest's data.
func (in *Instance) ReplicatedDisks() []NamedDisk { return in.BackedUpDisks() }

// KeptInReplica returns the ReplicatedDisks without the volumes that their blocks leave out. The replica's host has room
// for those too, but they are copied only by a move, and come empty in a failover.
func (st State) KeptInReplica(in *Instance) []NamedDisk {
	return slices.DeleteFunc(in.ReplicatedDisks(), func(d NamedDisk) bool {
		if !d.IsVolume() || d.Volume.Boot {
			return false
		}
		v := st.Desired.Index.Volumes[d.Volume.Address]
		return v != nil && v.NotInReplicas
	})
}

// DiskOf returns the copy of the guest's disk with a path, or nil. c may be nil.
func (c *ReplicaCopy) DiskOf(path string) *ReplicaDisk {
	if c == nil {
		return nil
	}
	if i := slices.IndexFunc(c.Disks, func(d ReplicaDisk) bool { return d.Of == path }); i >= 0 {
		return &c.Disks[i]
	}
	return nil
}

// Covers reports whether the copy has each of the disks. c may be nil.
func (c *ReplicaCopy) Covers(disks []NamedDisk) bool {
	return c != nil && !slices.ContainsFunc(disks, func(d NamedDisk) bool { return c.DiskOf(d.Path) == nil })
}

// Files returns the bases and layers of the copy. c may be nil.
func (c *ReplicaCopy) Files() (all []ReplicaFile) {
	if c == nil {
		return nil
	}
	for _, d := range c.Disks {
		all = append(all, ReplicaFile{c.Host, d.Pool, d.Base})
		if d.Layer != "" {
			all = append(all, ReplicaFile{c.Host, d.Pool, d.Layer})
		}
	}
	return all
}

// Files returns every file that the replica names. Those of Next, Walks and Spent may not exist. r may be nil.
func (r *Replica) Files() []ReplicaFile {
	if r == nil {
		return nil
	}
	all := append(r.Copy.Files(), r.Spent...)
	if r.Next != nil {
		all = append(all, r.Next.Files...)
	}
	for _, w := range r.Walks {
		if w.IsNew {
			all = append(all, w.File)
		}
	}
	return all
}

// Has reports whether the replica names a file on a host. r may be nil.
func (r *Replica) Has(host spec.Address, file string) bool {
	return slices.ContainsFunc(r.Files(), func(f ReplicaFile) bool { return f.Host == host && f.Path == file })
}

// isInCopy reports whether a file on a host is a base or a layer of an instance's replica.
func (st State) isInCopy(in *Instance, host spec.Address, file string) bool {
	r := st.ReplicaOf(in)
	return r != nil && (&Replica{Copy: r.Copy}).Has(host, file)
}

// ReplicasOn returns the replicas that are placed on a host or name a file there, in the order of their UUIDs.
func (st State) ReplicasOn(host spec.Address) (all []*Replica) {
	for _, r := range st.Replicas.All() {
		if r.Host == host || slices.ContainsFunc(r.Files(), func(f ReplicaFile) bool { return f.Host == host }) {
			all = append(all, r)
		}
	}
	return all
}

// WhyNoReplica returns why the instance can't have a replica, as a clause, or "" if it can.
func (in *Instance) WhyNoReplica() string {
	if o := in.Lacks(CanCopyDisks); o != nil {
		return "its disks can't be copied: " + o.Why
	}
	if (&spec.Instance{XMLPatch: in.Setup.OrNone().Patch}).PatchesDisks() {
		return "its xml_patch adds a disk, which novaplan doesn't copy"
	}
	for _, d := range in.Disks {
		if d.Borrowed && !d.CDROM {
			return "its disk " + d.Path + " is read-only, shared with other guests, or not a file"
		}
	}
	disks := in.ReplicatedDisks()
	for _, d := range disks {
		switch pool := in.PoolOf(d.Disk); {
		case pool.Shared:
			return fmt.Sprintf("%s is in the shared pool %s", d.phrase(), pool.Dir())
		case !pool.Traits().Files:
			return fmt.Sprintf("%s is in %s, which is not a directory", d.phrase(), pool.Dir())
		case d.Format != "qcow2":
			return fmt.Sprintf("%s has the format %s, and only qcow2 keeps track of changes", d.phrase(), d.Format)
		}
	}
	if len(disks) == 0 {
		return "it has no disk"
	}
	return ""
}

// phrase names the disk in a sentence about its guest.
func (d NamedDisk) phrase() string {
	if d.IsVolume() {
		return d.Name
	}
	return "its " + d.Name + " disk"
}

// ReplicaRoom returns the room that a replica of the instance takes on its host, for each pool.
func (in *Instance) ReplicaRoom() (all []PoolReservation) {
	for _, d := range in.ReplicatedDisks() {
		if !in.Travels(d.Disk) {
			continue
		}
		pool := in.PoolOf(d.Disk)
		if i := slices.IndexFunc(all, func(c PoolReservation) bool { return c.Pool.Dir() == pool.Dir() }); i >= 0 {
			all[i].MiB += d.MiB()
		} else {
			all = append(all, PoolReservation{pool, d.MiB()})
		}
	}
	return all
}

// WithoutReplicated returns what an instance of this size needs on a host that has the room for its replica already.
func (s Size) WithoutReplicated() Size {
	s.DiskMiB, s.EphemeralMiB = 0, 0
	return s
}

// indexReplica adds the room of an instance's replica to its pools, or removes it. Like a volume, it is no part of
// Host.Used.
func (t *transition) indexReplica(in *Instance, sign int) {
	if r := t.ReplicaOf(in); r != nil {
		for _, room := range in.ReplicaRoom() {
			t.addPoolMiB(r.Host, room.Pool, int64(sign)*room.MiB)
		}
	}
}

// setReplica stores a replica under its next version. A new one begins above the versions of any earlier one.
func (t *transition) setReplica(next Replica) {
	next.Version = max(next.Version+1, t.Index)
	in, ok := t.Instances.Get(string(next.Instance))
	if !ok {
		return
	}
	next.spendMarks(t.ReplicaOf(in))
	t.indexReplica(in, -1)
	t.Replicas = t.Replicas.With(next.UUID, &next)
	t.indexReplica(in, 1)
}

// hasReplica reports whether the instance at an address has a replica, or its block asks for one.
func (st State) hasReplica(address spec.Address) bool {
	if want := st.Desired.Index.Instances[address]; want != nil && want.Replica != nil {
		return true
	}
	if st.Replicas.Len() == 0 {
		return false
	}
	in, ok := st.Instances.Get(string(address))
	return ok && st.ReplicaOf(in) != nil
}
