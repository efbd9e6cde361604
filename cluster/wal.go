package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	walsegment "github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/novaplan/novaplan/internal/platform"
)

// openLogFiles opens the log in dir. raft-wal seals a full segment with the write that fills it, and begins the next
// one in the background. If the process ends in between, raft-wal would refuse every later write, so that rotation is
// finished here. It would also refuse them if that write was torn, so then the segment is written anew. A log that
// lacks an acknowledged entry is left as it is, for those who want to rescue it.
func openLogFiles(dir string, acknowledged uint64, logger hclog.Logger) (*wal.WAL, error) {
	files := &recoveryFiles{VFS: segmentFiles{walfs.New()}}
	filer := &tailFiler{SegmentFiler: walsegment.NewFiler(dir, files), files: files}
	open := func() (*wal.WAL, error) {
		return wal.Open(dir, wal.WithSegmentSize(segmentSize), wal.WithLogger(logger),
			wal.WithSegmentFiler(filer), wal.WithMetaStore(new(metaStore)))
	}
	log, err := open()
	if err != nil {
		return nil, err
	}
	if last, err := log.LastIndex(); err != nil || last < acknowledged || !filer.isTailSealed() {
		return log, nil
	}
	sealed, whole := filer.sealedTail()
	if err := log.Close(); err != nil {
		return nil, err
	}
	if whole {
		err = finishRotation(dir, sealed)
	} else {
		err = rewriteTail(dir, filer.info)
	}
	if err != nil {
		return nil, fmt.Errorf("repair the end of the log: %w", err)
	}
	return open()
}

// tailFiler remembers the last segment of a log that is being opened.
type tailFiler struct {
	types.SegmentFiler
	files *recoveryFiles
	info  types.SegmentInfo
	tail  types.SegmentWriter // nil if the log has no file yet
}

// RecoverTail opens the last segment.
func (f *tailFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	defer f.files.endRecovery()
	tail, err := f.SegmentFiler.RecoverTail(info)
	if err == nil {
		f.info, f.tail = info, tail
	}
	return tail, err
}

// isTailSealed reports whether the file of the last segment has at least the beginning of an index.
func (f *tailFiler) isTailSealed() bool {
	if f.tail == nil {
		return false
	}
	sealed, _, err := f.tail.Sealed()
	return sealed && err == nil
}

// sealedTail describes the last segment as a sealed one, if its index finds all of its entries. A power cut may have
// torn that index.
func (f *tailFiler) sealedTail() (info types.SegmentInfo, ok bool) {
	_, indexStart, err := f.tail.Sealed()
	if err != nil || f.tail.LastIndex() == 0 {
		return info, false
	}
	info = f.info
	info.IndexStart, info.MaxIndex, info.SealTime = indexStart, f.tail.LastIndex(), time.Now()
	indexed, err := f.Open(info)
	if err != nil {
		return info, false
	}
	defer indexed.Close()
	for i := max(info.MinIndex, info.BaseIndex); i <= info.MaxIndex; i++ {
		want, wantErr := f.tail.GetLog(i)
		got, err := indexed.GetLog(i)
		if wantErr != nil || err != nil || !bytes.Equal(got.Bs, want.Bs) {
			return info, false
		}
	}
	return info, true
}

// finishRotation lists the last segment as sealed, and a new one after it. raft-wal creates the missing file.
func finishRotation(dir string, sealed types.SegmentInfo) error {
	// A killed process may not have synced the index.
	file, err := walfs.New().OpenWriter(dir, walsegment.FileName(sealed))
	if err != nil {
		return err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return err
	}
	meta := new(metaStore)
	list, err := meta.Load(dir)
	if err == nil {
		first := sealed.MaxIndex + 1
		list.Segments = append(list.Segments[:len(list.Segments)-1], sealed, types.SegmentInfo{
			ID: list.NextSegmentID, BaseIndex: first, MinIndex: first,
			Codec: sealed.Codec, SizeLimit: segmentSize, CreateTime: time.Now(),
		})
		list.NextSegmentID++
		err = meta.CommitState(list)
	}
	return errors.Join(err, meta.Close())
}

// rewriteTail replaces the file of the last segment by one that has only its committed entries.
func rewriteTail(dir string, info types.SegmentInfo) error {
	files := segmentFiles{walfs.New()}
	info.MinIndex = info.BaseIndex // Entries are found by their position, so deleted ones are copied too.
	entries, err := readTail(walsegment.NewFiler(dir, files), info)
	if err != nil {
		return err
	}
	work := dir + ".repair"
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(work)
	fresh, err := walsegment.NewFiler(work, files).Create(info)
	if err != nil {
		return err
	}
	if err := errors.Join(fresh.Append(entries), fresh.Close()); err != nil { // Append syncs.
		return err
	}
	name := walsegment.FileName(info)
	if err := platform.Rename(filepath.Join(work, name), filepath.Join(dir, name)); err != nil {
		return err
	}
	return platform.SyncDir(dir)
}

func readTail(filer types.SegmentFiler, info types.SegmentInfo) (entries []types.LogEntry, err error) {
	tail, err := filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	defer tail.Close()
	for i := info.BaseIndex; i <= tail.LastIndex(); i++ {
		entry, err := tail.GetLog(i)
		if err != nil {
			return nil, err
		}
		entries = append(entries, types.LogEntry{Index: i, Data: bytes.Clone(entry.Bs)})
		_ = entry.Close() // It only returns the buffer to a pool.
	}
	return entries, nil
}
