package replica

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

const (
	// noteLinger is how long the note of a background round waits for others, which then share its entry of the log.
	noteLinger = 5 * time.Second
	// mostNotes is the number of notes in one entry.
	mostNotes = 200
)

// noteBatch is the notes of one entry of the log.
type noteBatch struct {
	notes []state.ReplicaNote
	done  chan struct{}
	err   error
}

// note is Work.Change for a round. It gives way if somebody else has changed what the round builds on.
func (rd *round) note(ctx context.Context, change func(*state.ReplicaNote)) error {
	for ctx.Err() == nil {
		old := rd.Record.State().ReplicaOf(rd.Instance)
		if old == nil || rd.replica == nil || old.Host != rd.replica.Host ||
			!hasWork(old, rd.replica.Copy, rd.replica.Next, rd.replica.Walks) {
			return errRoundGivesWay
		}
		n := state.ReplicaNote{
			UUID: old.UUID, Version: old.Version, Operation: rd.use.Operation, Next: old.Next,
			Walks: slices.Clone(old.Walks), Spent: rd.undeleted(old.Spent),
			SpentMarks: slices.DeleteFunc(slices.Clone(old.SpentMarks), func(mark string) bool {
				return slices.Contains(rd.droppedMarks, mark)
			}),
		}
		if old.Copy != nil {
			n.Copy = new(*old.Copy)
			n.Copy.Disks = slices.Clone(old.Copy.Disks)
		}
		change(&n)
		if err := rd.commitNote(ctx, n); err != nil {
			return err
		}
		switch now := rd.Record.State().ReplicaOf(rd.Instance); {
		case now != nil && now.Version == old.Version:
			return errors.New("the record has skipped the round, because its guest has changed meanwhile")
		case now != nil && hasWork(now, n.Copy, n.Next, n.Walks):
			rd.replica, rd.slot.gone = now, nil
			return nil
		}
	}
	return context.Cause(ctx)
}

// undeleted returns those of the files that the controller doesn't know to be gone.
func (rd *round) undeleted(files []state.ReplicaFile) []state.ReplicaFile {
	return slices.DeleteFunc(slices.Clone(files), func(f state.ReplicaFile) bool {
		return slices.Contains(rd.slot.gone, f)
	})
}

// hasWork reports whether a replica has this copy and this work. Times differ in form once they were encoded.
func hasWork(replica *state.Replica, c *state.ReplicaCopy, next *state.ReplicaRound, walks []state.ReplicaWalk) bool {
	has, _ := json.Marshal([]any{replica.Copy, replica.Next}) // They always encode.
	wanted, _ := json.Marshal([]any{c, next})
	return bytes.Equal(has, wanted) && slices.Equal(replica.Walks, walks)
}

// commitNote commits a note, together with those of other background rounds. It waits for the result even if ctx ends,
// so that an operation which has ended the round reads the record after it.
func (rd *round) commitNote(ctx context.Context, n state.ReplicaNote) error {
	table := rd.rounds
	table.mu.Lock()
	lingers := rd.scheduler != nil && rd.scheduler.keepsOn && table.running > 1
	b := table.batch
	isFirst := !lingers || b == nil || len(b.notes) == mostNotes
	if isFirst {
		b = &noteBatch{done: make(chan struct{})}
	}
	if lingers {
		table.batch = b
	}
	b.notes = append(b.notes, n)
	table.mu.Unlock()
	if !isFirst {
		<-b.done
		return b.err
	}
	if lingers {
		_ = rd.Wait(ctx, noteLinger) // The others need their notes even if this round was stopped.
	}
	table.mu.Lock()
	if table.batch == b {
		table.batch = nil
	}
	table.mu.Unlock()
	defer close(b.done)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rd.Limits.Call)
	defer cancel()
	b.err = rd.Commit(ctx, state.Command{NoteReplicas: &state.NoteReplicas{Epoch: rd.Epoch, Notes: b.notes}})
	return b.err
}
