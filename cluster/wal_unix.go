//go:build unix

package cluster

import (
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"github.com/novaplan/novaplan/internal/platform"
)

type metaStore = metadb.BoltMetaDB

// segmentFiles is raft-wal's file system, with segments that are cheaper to sync. Their content is the same.
type segmentFiles struct{ types.VFS }

// Create makes and preallocates a segment.
func (s segmentFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &segmentFile{WritableFile: f}, nil
}

// OpenWriter opens the last segment of an existing log.
func (s segmentFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := s.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &segmentFile{WritableFile: f}, nil
}

// segmentFile writes zeros ahead of the log's end. The first write to a preallocated block changes the file's metadata,
// which a sync must then write too. Overwriting zeros changes none, and that halves the cost of a sync.
type segmentFile struct {
	types.WritableFile
	written int64 // the offset up to which entries or zeros were written
	synced  bool  // Sync has succeeded before
}

// zerosAhead is how many bytes of zeros are written before one sync.
const zerosAhead = 128 << 10

// zeros is one page. After a larger write, Linux may cache the range as one unit, all of which an entry makes dirty.
var zeros [4 << 10]byte

// WriteAt writes p, which must be the new end of the log: what follows it may be erased.
func (f *segmentFile) WriteAt(p []byte, at int64) (int, error) {
	n, err := f.WritableFile.WriteAt(p, at)
	end := at + int64(n)
	if err != nil || end <= f.written {
		return n, err
	}
	const page = int64(len(zeros))
	for f.written = end; f.written < min(end+zerosAhead, segmentSize); {
		more, err := f.WritableFile.WriteAt(zeros[f.written%page:], f.written)
		if err != nil {
			return n, err
		}
		f.written += int64(more)
	}
	return n, nil
}

// Sync makes the content durable. The first call is raft-wal's own, which also syncs a new segment's folder.
func (f *segmentFile) Sync() error {
	if file, ok := f.WritableFile.(platform.SyncFile); ok && f.synced {
		return platform.SyncData(file)
	}
	err := f.WritableFile.Sync()
	f.synced = err == nil
	return err
}
