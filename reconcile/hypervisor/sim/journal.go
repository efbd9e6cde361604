package sim

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/internal/platform"
)

// journal is an append-only file of turns: one line each, a JSON array of changes. Only the last
// line can be torn. It is rewritten as a checkpoint when most of it is out of date.
type journal struct {
	dir  string
	lock *os.File
	sync bool

	file   *os.File
	size   int64        // of the file
	dense  int64        // what it was when last compacted
	good   int64        // where replay found its last whole line
	ticket atomic.Int64 // bytes ever appended
	line   bytes.Buffer // of the running turn

	syncing sync.Mutex
	synced  int64 // ticket up to which the disk has it
}

// changeOf is one object's new state. Without a value it is gone; violations and deletions add up.
type changeOf[V any] struct {
	Kind  string `json:"k"`
	Place string `json:"h,omitempty"` // host, or "" for what is shared
	ID    string `json:"i,omitempty"`
	Value V      `json:"v,omitempty"`
}

// change is a change as it is read.
type change = changeOf[json.RawMessage]

const (
	journalName = "hosts.journal"
	// slack is how much a journal may grow beyond four times its dense size before it is compacted.
	slack = 4 << 20
)

func openJournal(dir string, sync bool) (*journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := platform.TryLock(lock); err != nil {
		lock.Close()
		return nil, fmt.Errorf("in use by another process: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(dir, journalName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		lock.Close()
		return nil, err
	}
	return &journal{dir: dir, lock: lock, sync: sync, file: file}, nil
}

// replay brings an empty world to where the journal ends. A torn last line was never answered to anybody and is
// dropped.
func (j *journal) replay(w *World) error {
	r := bufio.NewReaderSize(j.file, 1<<20)
	if err := j.replayCheckpoint(w, r); err != nil {
		return err
	}
	for {
		line, err := r.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var changes []change
		if err := json.Unmarshal(line, &changes); err != nil {
			return fmt.Errorf("%s is damaged at byte %d; remove the folder to begin with new hosts",
				journalName, j.good)
		}
		for _, c := range changes {
			if err := w.restore(c); err != nil {
				return fmt.Errorf("%s at byte %d: %s %s: %w", journalName, j.good, c.Kind, c.ID, err)
			}
		}
		j.good += int64(len(line))
	}
}

// replayCheckpoint reads the checkpoint, if the file begins with one.
func (j *journal) replayCheckpoint(w *World, r *bufio.Reader) error {
	if start, _ := r.Peek(len(checkpointLine)); string(start) != checkpointLine {
		return nil
	}
	_, _ = r.Discard(len(checkpointLine)) // it is in the buffer
	if err := w.readCheckpoint(r); err != nil {
		return fmt.Errorf("%s is damaged (%w); remove the folder to begin with new hosts", journalName, err)
	}
	read, err := j.file.Seek(0, io.SeekCurrent)
	j.good = read - int64(r.Buffered())
	return err
}

// add puts a change into the line of the running turn.
func (j *journal) add(c changeOf[any]) error {
	if j.line.Len() == 0 {
		j.line.WriteByte('[')
	} else {
		j.line.WriteByte(',')
	}
	if err := json.NewEncoder(&j.line).Encode(c); err != nil {
		return err
	}
	j.line.Truncate(j.line.Len() - len("\n"))
	return nil
}

// append writes the line of one turn and returns the ticket to wait for.
func (j *journal) append() (int64, error) {
	j.line.WriteString("]\n")
	n, err := j.file.Write(j.line.Bytes())
	j.size += int64(n)
	j.ticket.Add(int64(n))
	return j.ticket.Load(), err
}

// wait returns when the turn of that ticket is on disk, if that was asked for. Turns that wait
// together share one sync.
func (j *journal) wait(ticket int64) error {
	if !j.sync || ticket == 0 {
		return nil
	}
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if j.synced >= ticket {
		return nil
	}
	// The sync covers all that was appended before it begins; read from there, not only ours.
	covered := j.ticket.Load()
	if err := j.file.Sync(); err != nil {
		return err
	}
	j.synced = covered
	return nil
}

// bloated reports whether compacting pays.
func (j *journal) bloated() bool { return j.size > 4*j.dense+slack }

// slowToRead reports whether the lines would take the next reader noticeably longer than a checkpoint.
func (j *journal) slowToRead() bool { return j.size-j.dense > max(j.dense/32, slack/16) }

// compact replaces the file by one that holds only what snapshot writes.
func (j *journal) compact(snapshot func(io.Writer) error) error {
	j.syncing.Lock()
	defer j.syncing.Unlock()
	next, err := os.CreateTemp(j.dir, journalName+".*")
	if err != nil {
		return err
	}
	defer os.Remove(next.Name()) // no longer there after the rename
	var size int64
	out := bufio.NewWriterSize(next, 1<<20)
	err = snapshot(out)
	if err == nil {
		err = out.Flush()
	}
	if err == nil {
		size, err = next.Seek(0, io.SeekCurrent)
	}
	if err == nil && j.sync {
		err = next.Sync()
	}
	var file *os.File
	if err == nil {
		file, err = platform.Swap(j.file, next, filepath.Join(j.dir, journalName))
	}
	if err != nil {
		next.Close()
		return err
	}
	j.file, j.size, j.dense, j.synced = file, size, size, j.ticket.Load()
	return nil
}

// close lets go of the lock by itself: a process that is being started beside this one has the file open for a moment.
func (j *journal) close() error {
	return errors.Join(j.file.Close(), platform.Unlock(j.lock), j.lock.Close())
}
