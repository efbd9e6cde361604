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

// journal is an append-only file with one line for each transaction, a JSON array of changes. Only the last line can be
// torn. The file is compacted when most of it is out of date.
type journal struct {
	dir  string
	lock *os.File
	sync bool

	file          *os.File
	size          int64        // of the file
	compactedSize int64        // size after the last compaction
	replayed      int64        // offset after the last complete line that replay read
	ticket        atomic.Int64 // bytes ever appended
	line          bytes.Buffer // the changes of the current transaction

	syncing sync.Mutex
	synced  int64 // the ticket up to which the file is synced
}

// changeOf is the new state of one object; no value means that it was deleted. Violations and deletions are appended to
// their lists.
type changeOf[V any] struct {
	Kind  string `json:"k"`
	Host  string `json:"h,omitempty"` // name of the host, or "" for shared state
	ID    string `json:"i,omitempty"`
	Value V      `json:"v,omitempty"`
}

// change is a change whose value isn't decoded yet.
type change = changeOf[json.RawMessage]

const (
	journalName = "hosts.journal"
	// slack is how much a journal may grow beyond four times its compacted size before it is compacted again.
	slack = 4 << 20
)

// JournalBytes returns the size of the journal in dir, or 0 if there is none.
func JournalBytes(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, journalName))
	if err != nil {
		return 0
	}
	return info.Size()
}

func openJournal(dir string, opts Options) (*journal, error) {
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
	return &journal{dir: dir, lock: lock, sync: opts.Sync, file: file}, nil
}

// replay applies the journal to an empty world. A torn last line is dropped, because it was never acknowledged.
func (j *journal) replay(w *World) error {
	info, err := j.file.Stat()
	if err != nil {
		return err
	}
	in := io.NewSectionReader(j.file, 0, info.Size())
	r := bufio.NewReaderSize(in, 64<<10)
	if err := w.readCheckpoint(r); err != nil {
		return explainCheckpoint(err)
	}
	read, _ := in.Seek(0, io.SeekCurrent)
	j.replayed = read - int64(r.Buffered())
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
				journalName, j.replayed)
		}
		for _, c := range changes {
			if err := w.applyChange(c); err != nil {
				return fmt.Errorf("%s at byte %d: %s %s: %w", journalName, j.replayed, c.Kind, c.ID, err)
			}
		}
		j.replayed += int64(len(line))
	}
}

// add adds a change to the line of the current transaction.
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

// appendLine writes the line of one transaction and returns a ticket for awaitSync.
func (j *journal) appendLine() (int64, error) {
	j.line.WriteString("]\n")
	n, err := j.file.Write(j.line.Bytes())
	j.size += int64(n)
	j.ticket.Add(int64(n))
	return j.ticket.Load(), err
}

// awaitSync waits until the transaction with that ticket is on disk, if Options.Sync is set. Concurrent transactions
// share one sync.
func (j *journal) awaitSync(ticket int64) error {
	if !j.sync || ticket == 0 {
		return nil
	}
	j.syncing.Lock()
	defer j.syncing.Unlock()
	if j.synced >= ticket {
		return nil
	}
	// The sync covers everything appended before it begins, not only this ticket.
	covered := j.ticket.Load()
	if err := j.file.Sync(); err != nil {
		return err
	}
	j.synced = covered
	return nil
}

// needsCompaction reports whether most of the file is likely to be out of date.
func (j *journal) needsCompaction() bool { return j.size > 4*j.compactedSize+slack }

// isSlowToRead reports whether replaying the lines would take noticeably longer than reading a checkpoint.
func (j *journal) isSlowToRead() bool {
	return j.size-j.compactedSize > max(j.compactedSize/32, slack/16)
}

// compact replaces the file with the output of snapshot.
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
	j.file, j.size, j.compactedSize, j.synced = file, size, size, j.ticket.Load()
	return nil
}

// close unlocks explicitly, because a child process that is just being started holds the lock file open for a moment.
func (j *journal) close() error {
	return errors.Join(j.file.Close(), platform.Unlock(j.lock), j.lock.Close())
}
