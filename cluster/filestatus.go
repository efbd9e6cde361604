package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
)

// FileStatus describes changes to the files of an open record. A process keeps writing to its open files even after
// they were moved or deleted.
type FileStatus struct {
	// Removed is set if some or all files were deleted. Only the open record has their content; see Rewrite.
	Removed bool
	// RenamedTo is the folder's new path if it or a parent was renamed, and otherwise "".
	RenamedTo string
	// Replaced is set if another record now exists at the original path.
	Replaced bool
}

// IsUnchanged reports whether all files are still at their original path.
func (w FileStatus) IsUnchanged() bool { return w == FileStatus{} }

// FileStatus checks whether the record's files were moved or deleted. It costs a few stat calls.
func (n *Node) FileStatus() FileStatus {
	ours, err := n.lock.Stat()
	if err != nil {
		return FileStatus{} // the node is closed
	}
	there, err := os.Stat(n.dir.path("lock"))
	switch {
	case err == nil && os.SameFile(ours, there):
		return FileStatus{Removed: !IsIntact(string(n.dir))}
	case err != nil && !isNotExist(err):
		return FileStatus{} // a failing mount does not mean that the files are gone
	}
	w := FileStatus{Replaced: Exists(string(n.dir))}
	if platform.Removed(n.lock) {
		w.Removed = true
		return w
	}
	w.RenamedTo = "another folder"
	if path, err := platform.PathOf(n.lock); err == nil {
		w.RenamedTo = filepath.Dir(path)
	}
	return w
}

// IsIntact reports whether dir holds all parts of a record, including its log. Parts that cannot be inspected count as
// present.
func IsIntact(dir string) bool {
	f := folder(dir)
	for _, path := range []string{f.path("version"), f.walDir(), f.path("raft", "snapshots")} {
		if _, err := os.Stat(path); isNotExist(err) {
			return false
		}
	}
	entries, err := os.ReadDir(f.walDir())
	return err != nil || len(entries) > 0
}

func isNotExist(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// Rewrite recreates an embedded record in dir from st, after its files were removed while it was open. The next Open
// continues in a later epoch. A folder that holds an intact record is refused.
func Rewrite(dir string, st state.State) (err error) {
	f := folder(dir)
	if IsIntact(dir) {
		return fmt.Errorf("%s: there is another record", dir)
	}
	next := f.path("raft.next")
	if err := errors.Join(os.RemoveAll(next), os.MkdirAll(filepath.Join(next, "wal"), 0o700)); err != nil {
		return f.explainWriteError(err)
	}
	log, mark, err := openWAL(filepath.Join(next, "wal"), nullLogger())
	if err != nil {
		return f.explainWriteError(err)
	}
	err = log.SetUint64([]byte(keyCurrentTerm), st.Term+1)
	if err := errors.Join(err, log.Close(), mark.Close()); err != nil {
		return f.explainWriteError(err)
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(next, keepSnapshots, nullLogger())
	if err != nil {
		return f.explainWriteError(err)
	}
	address, trans := raft.NewInmemTransport("")
	alone := raft.Configuration{Servers: []raft.Server{{ID: embeddedMember, Address: address}}}
	sink, err := snapshots.Create(1, st.Index, st.Term, alone, 1, trans)
	if err != nil {
		return f.explainWriteError(err)
	}
	if err := state.Snapshot(st, sink); err != nil {
		return f.explainWriteError(errors.Join(err, sink.Cancel()))
	}
	if err := sink.Close(); err != nil {
		return f.explainWriteError(err)
	}
	// The remains of the old record are deleted only now that the new one is complete.
	if err := errors.Join(os.RemoveAll(f.path("raft")), platform.Rename(next, f.path("raft"))); err != nil {
		return f.explainWriteError(err)
	}
	return f.create() // last, because the version file marks the record as existing
}
