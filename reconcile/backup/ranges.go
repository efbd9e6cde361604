package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// Ranges reads parts of one file of a store.
type Ranges struct {
	Bytes int64 // the length of the file
	// Get copies so many bytes from an offset on to w, or as many as there are.
	Get func(ctx context.Context, offset, length int64, w io.Writer) error
}

// openByStat is Store.Open for a store that reads a range with get.
func openByStat(
	ctx context.Context, s Store, name string, get func(context.Context, int64, int64, io.Writer) error,
) (Ranges, error) {
	files, err := s.Stat(ctx, []string{name})
	f, exists := files[name]
	if err == nil && !exists {
		err = missing(name)
	}
	return Ranges{f.Bytes, get}, err
}

// openPart is Store.Open for the file of a part, whose length it checks.
func openPart(ctx context.Context, s Store, p state.BackupPart) (Ranges, error) {
	f, err := s.Open(ctx, FileOf(p))
	if err == nil && f.Bytes != p.StoredBytes {
		err = fmt.Errorf("%w: %s has another length", ErrDamaged, FileOf(p))
	}
	return f, err
}

// OpenPart gives access to any byte of the qcow2 file of a part, or returns ErrNoTable. It can't verify the digest of
// the file, and only a streamed one has checksums for what is read. The reader keeps its blocks in cache.
func OpenPart(ctx context.Context, s Store, p state.BackupPart, cache *disk.BlockCache) (io.ReaderAt, error) {
	f, err := openPart(ctx, s, p)
	if err != nil {
		return nil, err
	}
	if p.IsPlain() {
		return cache.OpenRanges(p.FileBytes, func(offset, length int64, w io.Writer) error {
			return f.Get(ctx, offset, length, w)
		}), nil
	}
	frame, err := framesOf(ctx, FileOf(p), f, p.FileBytes)
	if err != nil {
		return nil, err
	}
	return cache.Open(p.FileBytes, frameBytes, frame), nil
}

// fetcher is the io.ReaderAt of a file. It answers from the range that it has fetched last, if that has the bytes.
type fetcher struct {
	ctx   context.Context
	file  Ranges
	start int64
	held  bytes.Buffer
	err   error // of the store
}

func (f *fetcher) fetch(offset, length int64) error {
	f.held.Reset()
	f.start, f.err = offset, f.file.Get(f.ctx, offset, length, &f.held)
	if f.err != nil {
		f.held.Reset()
	}
	return f.err
}

func (f *fetcher) ReadAt(p []byte, offset int64) (int, error) {
	if offset < f.start || min(offset+int64(len(p)), f.file.Bytes) > f.start+int64(f.held.Len()) {
		if err := f.fetch(offset, int64(len(p))); err != nil {
			return 0, err
		}
	}
	return bytes.NewReader(f.held.Bytes()).ReadAt(p, offset-f.start)
}
