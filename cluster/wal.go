package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	walsegment "github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// openLogFiles opens the log in dir. raft-wal seals a full segment with the write that fills it, and begins the next
// one in the background. If the process ends in between, raft-wal would refuse every later write, so that rotation is
// finished here.
func openLogFiles(dir string, logger hclog.Logger) (*wal.WAL, error) {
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
	sealed, ok := filer.sealedTail()
	if !ok {
		return log, nil
	}
	if err := log.Close(); err != nil {
		return nil, err
	}
	if err := finishRotation(dir, sealed); err != nil {
		return nil, fmt.Errorf("begin the log's next segment: %w", err)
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

// sealedTail describes the last segment as a sealed one, if its file ends in an index that finds all of its entries.
// A power cut may have torn that index.
func (f *tailFiler) sealedTail() (info types.SegmentInfo, ok bool) {
	if f.tail == nil {
		return info, false
	}
	sealed, indexStart, err := f.tail.Sealed()
	if err != nil || !sealed || f.tail.LastIndex() == 0 {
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
