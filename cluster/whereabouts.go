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

// Whereabouts says where the files of an open record are. A process that has them open goes on writing to them,
// wherever they are, and when they are nowhere too.
type Whereabouts struct {
	// Removed: they were deleted, or some of them. Only the open record has what was in them; see Rewrite.
	Removed bool
	// Elsewhere: the folder was renamed, or one above it, and is there now. "": it is where it was.
	Elsewhere string
	// Replaced: another record stands in its place.
	Replaced bool
}

// InPlace reports whether everything is where it belongs.
func (w Whereabouts) InPlace() bool { return w == Whereabouts{} }

// Whereabouts looks for the record's files. It costs a few calls of stat.
func (n *Node) Whereabouts() Whereabouts {
	ours, err := n.lock.Stat()
	if err != nil {
		return Whereabouts{} // it is closed
	}
	there, err := os.Stat(n.dir.path("lock"))
	switch {
	case err == nil && os.SameFile(ours, there):
		return Whereabouts{Removed: !Whole(string(n.dir))}
	case err != nil && !gone(err):
		return Whereabouts{} // a mount that hangs or fails says nothing of its files
	}
	w := Whereabouts{Replaced: Exists(string(n.dir))}
	if platform.Removed(n.lock) {
		w.Removed = true
		return w
	}
	w.Elsewhere = "another folder"
	if path, err := platform.PathOf(n.lock); err == nil {
		w.Elsewhere = filepath.Dir(path)
	}
	return w
}

// Whole reports whether dir holds a record with its log. One that somebody removed a part of holds none any more. What
// can't be looked at isn't taken for removed.
func Whole(dir string) bool {
	f := folder(dir)
	for _, path := range []string{f.path("version"), f.wal(), f.path("raft", "snapshots")} {
		if _, err := os.Stat(path); gone(err) {
			return false
		}
	}
	entries, err := os.ReadDir(f.wal())
	return err != nil || len(entries) > 0
}

func gone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// Rewrite makes an embedded record anew in dir, from which it was removed while it was open: st is what it held.
// Whoever opens it goes on in a later epoch. It refuses a folder with a whole record in it.
func Rewrite(dir string, st state.State) (err error) {
	f := folder(dir)
	if Whole(dir) {
		return fmt.Errorf("%s: there is another record", dir)
	}
	next := f.path("raft.next")
	if err := errors.Join(os.RemoveAll(next), os.MkdirAll(filepath.Join(next, "wal"), 0o700)); err != nil {
		return f.writeError(err)
	}
	log, mark, err := openWAL(filepath.Join(next, "wal"), nullLogger())
	if err != nil {
		return f.writeError(err)
	}
	err = log.SetUint64([]byte(keyCurrentTerm), st.Term+1)
	if err := errors.Join(err, log.Close(), mark.Close()); err != nil {
		return f.writeError(err)
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(next, keepSnapshots, nullLogger())
	if err != nil {
		return f.writeError(err)
	}
	address, trans := raft.NewInmemTransport("")
	alone := raft.Configuration{Servers: []raft.Server{{ID: embeddedMember, Address: address}}}
	sink, err := snapshots.Create(1, st.Index, st.Term, alone, 1, trans)
	if err != nil {
		return f.writeError(err)
	}
	if err := state.Snapshot(st, sink); err != nil {
		return f.writeError(errors.Join(err, sink.Cancel()))
	}
	if err := sink.Close(); err != nil {
		return f.writeError(err)
	}
	// What a removal has left goes only now that there is something better.
	if err := errors.Join(os.RemoveAll(f.path("raft")), platform.Rename(next, f.path("raft"))); err != nil {
		return f.writeError(err)
	}
	return f.create() // last: from now on there is a record
}
