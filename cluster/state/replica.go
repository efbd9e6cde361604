package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Replica is the copy of a guest's local disks on another host, and the work on it. It needs LevelDrift.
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
	// Spent are the files of earlier rounds that are still to be deleted. None has the only copy of any data.
	Spent []ReplicaFile `json:"spent,omitempty"`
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
}

// ReplicaRound is the names that one attempt at a round may use.
type ReplicaRound struct {
	Token string        `json:"token"`
	Files []ReplicaFile `json:"files"`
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

// Covers reports whether the copy has every disk that the guest has now. c may be nil.
func (c *ReplicaCopy) Covers(in *Instance) bool {
	return c != nil && !slices.ContainsFunc(in.ReplicatedDisks(), func(d NamedDisk) bool {
		return c.DiskOf(d.Path) == nil
	})
}

// NoteReplicas records the results of rounds. It adds nothing to the history. It needs LevelDrift.
type NoteReplicas struct {
	Epoch uint64        `json:"epoch"`
	Notes []ReplicaNote `json:"notes"`
}

// ReplicaNote replaces Copy, Next and Spent of a replica. It is skipped unless the replica still has Version, so its
// proposer must read the record to learn whether it took effect.
type ReplicaNote struct {
	UUID    string        `json:"uuid"`
	Version uint64        `json:"version"`
	Copy    *ReplicaCopy  `json:"copy,omitempty"`
	Next    *ReplicaRound `json:"next,omitempty"`
	Spent   []ReplicaFile `json:"spent,omitempty"`
}

func (t *transition) noteReplicas(c *NoteReplicas) *Refusal {
	if refused := t.requireLevel(LevelDrift); refused != nil {
		return refused
	}
	if c.Epoch != t.entry.Term {
		return refuse(WrongEpoch, "another leader was elected before the rounds of replicas were recorded")
	}
	for _, note := range c.Notes {
		if old, ok := t.Replicas.Get(note.UUID); ok && old.Version == note.Version {
			next := *old
			next.Copy, next.Next, next.Spent = note.Copy, note.Next, note.Spent
			t.setReplica(next)
		}
	}
	return nil
}

// setReplica stores a replica under its next version. A new one begins above the versions of any earlier one.
func (t *transition) setReplica(next Replica) {
	next.Version = max(next.Version+1, t.Index)
	t.Replicas = t.Replicas.With(next.UUID, &next)
}

// recordPlacedReplica is the effect of a PlaceReplica.
func (t *transition) recordPlacedReplica(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok {
		return
	}
	if op.To == "" {
		t.Replicas = t.Replicas.Without(in.UUID)
		return
	}
	next := Replica{UUID: in.UUID, Instance: in.Address}
	if old := t.ReplicaOf(in); old != nil {
		next = *old
	}
	next.Host, next.Since = op.To, t.Time
	t.setReplica(next)
}
