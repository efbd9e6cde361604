package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"github.com/novaplan/novaplan/cluster/state"
)

// keyCurrentTerm is where raft keeps its term in the stable store.
const keyCurrentTerm = "CurrentTerm"

// segmentSize is the preallocated size of a log segment.
const segmentSize = 8 << 20

// storage holds raft's log, term and vote.
type storage interface {
	raft.LogStore
	raft.MonotonicLogStore
	raft.StableStore
	io.Closer
}

// openWAL opens the log in dir and checks that it holds every acknowledged entry.
func openWAL(dir string, logger hclog.Logger) (*wal.WAL, *watermark, error) {
	m, err := openWatermark(dir)
	if err != nil {
		return nil, nil, err
	}
	log, err := openSegments(dir, m.index, logger)
	if err != nil {
		return nil, nil, errors.Join(err, m.Close())
	}
	last, err := log.LastIndex()
	if err == nil && last < m.index {
		err = fmt.Errorf("the log ends at entry %d, but entry %d was acknowledged: %w", last, m.index, state.ErrCorrupt)
	}
	if err != nil {
		return nil, nil, errors.Join(err, log.Close(), m.Close())
	}
	return log, m, nil
}

// openSegments opens the log files. It turns panics and faults into errors, because the underlying libraries assume
// intact files and may read beyond the end of a damaged, mapped one.
func openSegments(dir string, acknowledged uint64, logger hclog.Logger) (log *wal.WAL, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			log, err = nil, fmt.Errorf("%w: the log can't be read: %v", state.ErrCorrupt, v)
		}
	}()
	log, err = openLogFiles(dir, acknowledged, logger)
	var system syscall.Errno
	if err != nil && !errors.As(err, &system) { // not a system error, so the content is at fault
		err = fmt.Errorf("%w: %v", state.ErrCorrupt, err)
	}
	return log, err
}

// watermark stores the index of the last acknowledged entry outside the log, because the log alone cannot distinguish a
// torn write from a lost entry. It also stores the commit index, which a restarted member could otherwise learn only
// from a leader. The file is not synced, so after a power loss the indexes may be too low, but never too high.
type watermark struct {
	file *os.File

	mu        sync.Mutex
	index     uint64
	committed uint64
}

// watermarkSuffix is appended to the name of the log's folder to name its watermark.
const watermarkSuffix = ".mark"

func openWatermark(dir string) (*watermark, error) {
	file, err := os.OpenFile(dir+watermarkSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	m := &watermark{file: file}
	m.index, m.committed, err = readWatermark(file)
	return m, err
}

func readWatermark(r io.ReaderAt) (index, committed uint64, err error) {
	var b [16]byte
	if _, err := r.ReadAt(b[:], 0); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) {
		return 0, 0, err
	}
	return binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:]), nil
}

func (m *watermark) setAcknowledged(index uint64) error { return m.write(func() { m.index = index }) }

// setCommitted raises the stored commit index.
func (m *watermark) setCommitted(index uint64) error {
	return m.write(func() { m.committed = max(m.committed, index) })
}

// acknowledged returns the index of the last acknowledged entry.
func (m *watermark) acknowledged() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.index
}

func (m *watermark) write(change func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], m.index)
	binary.BigEndian.PutUint64(b[8:], m.committed)
	_, err := m.file.WriteAt(b[:], 0)
	return err
}

// Close closes the file.
func (m *watermark) Close() error { return m.file.Close() }

// guardedStorage wraps a storage. It reports a hanging write while it hangs, and rejects all writes after one has
// failed.
type guardedStorage struct {
	storage
	dir       folder
	mark      *watermark
	limit     time.Duration
	onHang    func(error) // called when a write takes longer than limit
	onFailure func(error) // called for the first failed write

	written atomic.Uint64 // bytes of entries since the node began or made a snapshot

	mu     sync.Mutex
	failed error
	halted chan struct{} // closed when the node is down
}

// StoreLog writes one entry.
func (g *guardedStorage) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries and advances the watermark.
func (g *guardedStorage) StoreLogs(logs []*raft.Log) error {
	return g.write(func() error {
		if err := g.storage.StoreLogs(logs); err != nil {
			return err
		}
		for _, l := range logs {
			g.written.Add(uint64(len(l.Data)))
		}
		return g.mark.setAcknowledged(logs[len(logs)-1].Index)
	})
}

// DeleteRange drops a prefix after a snapshot, a suffix that another leader overruled, or the whole log when an
// installed snapshot replaces it.
func (g *guardedStorage) DeleteRange(lo, hi uint64) error {
	return g.write(func() error {
		first, err := g.FirstIndex()
		if err != nil {
			return err
		}
		if last := g.mark.acknowledged(); last >= lo && last <= hi {
			left := lo - 1
			if left < first {
				left = 0
			}
			if err := g.mark.setAcknowledged(left); err != nil {
				return err
			}
		}
		return g.storage.DeleteRange(lo, hi)
	})
}

// Set writes a value of the stable store.
func (g *guardedStorage) Set(key, value []byte) error {
	return g.writeStable(key, func() error { return g.storage.Set(key, value) })
}

// SetUint64 writes a number of the stable store.
func (g *guardedStorage) SetUint64(key []byte, value uint64) error {
	return g.writeStable(key, func() error { return g.storage.SetUint64(key, value) })
}

func (g *guardedStorage) write(do func() error) error {
	g.mu.Lock()
	failed := g.failed
	g.mu.Unlock()
	if failed != nil {
		return failed
	}
	watchdog := time.AfterFunc(g.limit, func() {
		g.onHang(fmt.Errorf("%s: %w: a write has been hanging for %s", g.dir, ErrDisk, g.limit))
	})
	err := do()
	watchdog.Stop()
	if err == nil {
		return nil
	}
	err = g.dir.explainLogError(err)
	g.mu.Lock()
	first := g.failed == nil
	if first {
		g.failed = err
	}
	g.mu.Unlock()
	if first {
		g.onFailure(err)
	}
	return err
}

// writeStable writes to the stable store. A failure to store a vote is returned, so raft withholds the vote. Raft would
// panic on a failure to store the term, so writeStable then waits until the node is down and returns nil. Forgetting
// the term is harmless for a node that can write neither entries nor votes.
func (g *guardedStorage) writeStable(key []byte, do func() error) error {
	err := g.write(do)
	if err == nil || string(key) != keyCurrentTerm {
		return err
	}
	<-g.halted
	return nil
}
