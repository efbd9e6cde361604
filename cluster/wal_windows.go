package cluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"github.com/novaplan/novaplan/internal/platform"
)

// segmentFiles and metaStore replace the three places where raft-wal syncs a folder that it has opened for reading,
// which Windows refuses. The files are the same as on other systems.
type segmentFiles struct{ types.VFS }

// Create preallocates a segment and makes its directory entry durable.
func (segmentFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(int64(size)), f.Sync(), platform.SyncDir(dir)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Delete removes a segment durably.
func (segmentFiles) Delete(dir, name string) error {
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return platform.SyncDir(dir)
}

type metaStore struct{ metadb.BoltMetaDB }

// Load opens the store. Syncing the folder is the last step of making a new one, so when that is refused the store is
// whole, and only that step is left to do.
func (m *metaStore) Load(dir string) (types.PersistentState, error) {
	loaded, err := m.BoltMetaDB.Load(dir)
	var failed *fs.PathError
	if !errors.As(err, &failed) || failed.Op != "sync" || failed.Path != dir {
		return loaded, err
	}
	if err := platform.SyncDir(dir); err != nil {
		return loaded, err
	}
	return m.BoltMetaDB.Load(dir)
}
