package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// ReadOnly returns the newest State of the record in dir by replaying the log after the newest snapshot. It holds no
// election and writes nothing to dir, which may be read-only.
//
// Errors: ErrNoRecord, *LockedError while another process has the record open (query that process at Socket),
// state.ErrNewer, state.ErrCorrupt, and that of ctx.
func ReadOnly(ctx context.Context, dir string) (state.State, error) {
	return readOnly(ctx, dir, func(unlock func()) { unlock() })
}

// ReadOnlyWith is like ReadOnly, and calls fixed as soon as the result can no longer change, before the slow part.
// Whatever the caller reads from then on is at least as new as the record, and writers are kept out until the result is
// there. Some errors come before that call.
func ReadOnlyWith(ctx context.Context, dir string, fixed func()) (state.State, error) {
	return readOnly(ctx, dir, func(func()) { fixed() })
}

func readOnly(ctx context.Context, dir string, copied func(unlock func())) (state.State, error) {
	f := folder(dir)
	if err := f.checkVersion(); err != nil {
		return state.State{}, err
	}
	lock, err := f.lockShared(ctx)
	if err != nil {
		return state.State{}, err
	}
	unlock := sync.OnceFunc(func() {
		if lock != nil {
			_ = lock.Close() // Nothing was written.
		}
	})
	defer unlock()
	tmp, err := os.MkdirTemp("", "novaplan-read-*")
	if err != nil {
		return state.State{}, fmt.Errorf("read record: %w", err)
	}
	defer os.RemoveAll(tmp)
	st, err := f.replay(ctx, tmp, func() { copied(unlock) })
	if err != nil && ctx.Err() != nil {
		return state.State{}, ctx.Err()
	}
	if errors.Is(err, state.ErrCorrupt) {
		return state.State{}, explainDamage(dir, err)
	}
	if err == nil && st.Level == 0 {
		err = ErrNoRecord
	}
	if err != nil {
		return state.State{}, fmt.Errorf("%s: %w", dir, err)
	}
	return st.Raised(), nil
}

// replay works on a copy, because the log repairs its torn tail when it is opened.
func (f folder) replay(ctx context.Context, tmp string, fixed func()) (state.State, error) {
	copied := filepath.Join(tmp, "raft")
	err := copyTree(copied, f.path("raft"))
	if errors.Is(err, fs.ErrNotExist) {
		return state.State{}, ErrNoRecord
	}
	if err != nil {
		return state.State{}, err
	}
	fixed()
	logger := nullLogger()
	if _, err := os.Stat(f.walDir()); errors.Is(err, fs.ErrNotExist) {
		return state.State{}, fmt.Errorf("%w: the log is gone", state.ErrCorrupt)
	}
	log, mark, err := openWAL(filepath.Join(copied, "wal"), logger)
	if err != nil {
		return state.State{}, err
	}
	defer log.Close()
	defer mark.Close()
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(copied, keepSnapshots, logger)
	if err != nil {
		return state.State{}, err
	}
	st, from, err := loadNewestSnapshot(ctx, snapshots)
	if err != nil {
		return state.State{}, err
	}
	err = forEachEntry(ctx, log, from, func(e state.Entry) { st, _ = state.Apply(st, e) })
	return st, err
}

// Change identifies the latest change of a record.
type Change struct {
	mark string
	at   int64
}

// LatestChange returns a value that differs from an earlier one if a process has written to the record in dir since.
// ok is false if that can't be told.
func LatestChange(dir string) (_ Change, ok bool) {
	path := folder(dir).walDir() + watermarkSuffix
	mark, readErr := os.ReadFile(path)
	info, err := os.Stat(path)
	if err != nil || readErr != nil {
		return Change{}, false
	}
	return Change{string(mark), info.ModTime().UnixNano()}, true
}

func copyTree(to, from string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		}
		return copyFile(filepath.Join(to, rel), path)
	})
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// loadNewestSnapshot decodes the newest intact snapshot and returns it with the index of its last entry.
func loadNewestSnapshot(ctx context.Context, store raft.SnapshotStore) (state.State, uint64, error) {
	metas, err := store.List()
	if err != nil {
		return state.State{}, 0, err
	}
	var first error
	for _, meta := range metas {
		_, r, err := store.Open(meta.ID)
		if err == nil {
			var st state.State
			st, err = state.RestoredWith(cancellableReader{r, ctx.Err}, runBoth)
			err = errors.Join(err, r.Close())
			if err == nil {
				return st, meta.Index, nil
			}
		}
		if errors.Is(err, state.ErrNewer) {
			return state.State{}, 0, err
		}
		if first == nil {
			first = fmt.Errorf("snapshot %s: %w: %v", meta.ID, state.ErrCorrupt, err)
		}
	}
	return state.State{}, 0, first
}

// runBoth runs a and b at the same time. A panic of either reaches the caller, who removes temporary files and reports
// the bug.
func runBoth(a, b func()) {
	panicked := make(chan any, 1)
	go func() {
		defer func() {
			if v := recover(); v != nil {
				panicked <- fmt.Sprintf("%v\n%s", v, debug.Stack())
			}
			close(panicked)
		}()
		a()
	}()
	b()
	if v := <-panicked; v != nil {
		panic(v)
	}
}

// cancellableReader fails as soon as cancelled returns an error.
type cancellableReader struct {
	io.Reader
	cancelled func() error
}

func (r cancellableReader) Read(p []byte) (int, error) {
	if err := r.cancelled(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// loadRecord verifies the snapshot and log before raft reads them, because raft panics on unreadable data. It detects
// entries of a newer novaplan, damage, and a gap between snapshot and log. It reports whether the newest snapshot is
// intact. If so, or if there are no snapshots, it publishes the record up to the index committed.
func (n *Node) loadRecord(
	log raft.LogStore, snapshots raft.SnapshotStore, committed uint64,
) (restored bool, err error) {
	metas, err := snapshots.List()
	if err != nil {
		return false, err
	}
	st, from, err := loadNewestSnapshot(context.Background(), snapshots)
	if err != nil {
		return false, err
	}
	n.restoredRevision = st.Revision
	restored = len(metas) > 0 && metas[0].Index == from
	whole := restored || len(metas) == 0
	err = forEachEntry(context.Background(), log, from, func(e state.Entry) {
		if whole && e.Index <= committed {
			st, _ = state.Apply(st, e)
		}
	})
	if whole && err == nil {
		n.publish(st)
	}
	return restored, err
}

// forEachEntry calls yield for each command after the index from. A missing entry is an error.
func forEachEntry(ctx context.Context, log raft.LogStore, from uint64, yield func(state.Entry)) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	if first > from+1 {
		return fmt.Errorf("the log begins at entry %d, the snapshot ends at %d: %w", first, from, state.ErrCorrupt)
	}
	var decoder state.CommandDecoder
	for i := from + 1; i <= last; i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return fmt.Errorf("entry %d: %w: %v", i, state.ErrCorrupt, err)
		}
		if l.Index != i {
			return fmt.Errorf("entry %d says it is %d: %w", i, l.Index, state.ErrCorrupt)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		e, err := decoder.Decode(l.Data)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		e.Index, e.Term = l.Index, l.Term
		yield(e)
	}
	return nil
}

func nullLogger() hclog.Logger { return hclog.NewNullLogger() }
