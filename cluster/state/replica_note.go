package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// NoteReplicas records the results of rounds. Only an Event adds to the history.
type NoteReplicas struct {
	Epoch uint64        `json:"epoch"`
	Notes []ReplicaNote `json:"notes"`
}

// ReplicaNote replaces the copy of a replica and the work on it. It is skipped unless the replica still has Version and the
// note still fits the guest, so its proposer must read the record to learn whether it took effect. Spent files on a
// host that is fenced or has left the spec go to the trash.
type ReplicaNote struct {
	UUID    string `json:"uuid"`
	Version uint64 `json:"version"`
	// Operation is the ID of the operation that the round is part of. While one with OntoReplica runs, only its own
	// notes take effect.
	Operation string        `json:"operation,omitempty"`
	Copy      *ReplicaCopy  `json:"copy,omitempty"`
	Next      *ReplicaRound `json:"next,omitempty"`
	Walks     []ReplicaWalk `json:"walks,omitempty"`
	Spent     []ReplicaFile `json:"spent,omitempty"`
	// SpentMarks are those that are still to be dropped. The record adds the marks that the note stops naming.
	SpentMarks []string `json:"spent_marks,omitempty"`
	// Lost are files of the former Copy that are missing, or that somebody else has written to. They go to the trash.
	Lost []ReplicaFile `json:"lost,omitempty"`
	// Event tells the history why a full copy is needed.
	Event string `json:"event,omitempty"`
}

func (t *transition) noteReplicas(c *NoteReplicas) *Refusal {
	if refused := t.requireLevel(levelDrift); refused != nil {
		return refused
	}
	if c.Epoch != t.entry.Term {
		return refuse(WrongEpoch, "another leader was elected before the rounds of replicas were recorded")
	}
	for _, note := range c.Notes {
		old, ok := t.Replicas.Get(note.UUID)
		if !ok || old.Version != note.Version {
			continue
		}
		next := *old
		next.Copy, next.Next, next.Spent, next.SpentMarks = note.Copy, note.Next, note.Spent, note.SpentMarks
		if t.Level >= levelDefaults {
			next.Walks = note.Walks
		}
		if in, ok := t.Instances.Get(string(old.Instance)); ok && t.mayNote(in, note.Operation) && next.fits(in, old) {
			next.Spent = t.trashUnreachable(in, next.Spent)
			t.setReplica(next)
			t.trashReplicaFiles(in, &Replica{Spent: note.Lost}, t.retentionOf(in, in.Disks...))
			t.holdDiffering(in, old.Copy)
			if note.Event != "" {
				t.addEvent(Event{Kind: "drift", Address: in.Address, By: ByController, Message: note.Event, Routine: Notable})
			}
		}
	}
	return nil
}

// mayNote reports whether a round may change an instance's replica now. operation is "" for a background round.
func (t *transition) mayNote(in *Instance, operation string) bool {
	op := t.Busy(in.Address)
	if operation != "" {
		return op != nil && op.ID == operation
	}
	return in.Phase != Frozen && (op == nil || !op.OntoReplica)
}

// fits reports whether a noted replica names none of the guest's own disks as its file, and brings no copy of a disk
// that the guest has lost meanwhile.
func (r *Replica) fits(in *Instance, old *Replica) bool {
	if slices.ContainsFunc(r.Files(), in.uses) {
		return false
	}
	return r.Copy == nil || r.Copy.Host != in.Host && !slices.ContainsFunc(r.Copy.Disks, func(d ReplicaDisk) bool {
		return !hasFile(in.Disks, d.Of) && old.Copy.DiskOf(d.Of) == nil
	})
}

// uses reports whether a file is one of the instance's disks.
func (in *Instance) uses(f ReplicaFile) bool { return f.Host == in.Host && hasFile(in.Disks, f.Path) }

// trashUnreachable moves the spent files that no round can delete to the trash, and returns the others.
func (t *transition) trashUnreachable(in *Instance, spent []ReplicaFile) (rest []ReplicaFile) {
	var left []ReplicaFile
	for _, f := range spent {
		if mode := t.HostMode(f.Host); mode == "" || mode == spec.ModeFenced {
			left = append(left, f)
		} else {
			rest = append(rest, f)
		}
	}
	t.trashReplicaFiles(in, &Replica{Spent: left}, 0)
	return rest
}
