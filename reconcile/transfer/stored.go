package transfer

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// StoredFile is a qcow2 file that the controller reads.
type StoredFile struct {
	Bytes       int64 // the size of its disk
	Offset, End int64 // it has no clusters outside this range of the disk
	FileBytes   int64
	Compressed  bool // it has compressed clusters, so its data may be longer than the file
	Read        hypervisor.StoredCopy
	// Open gives access to any of its bytes, without a check of its digest. It may return errors.ErrUnsupported.
	Open func(context.Context, *disk.BlockCache) (io.ReaderAt, error)
	// ReadFrom, unless it is nil, is Read from a cursor on. note gets later cursors.
	ReadFrom func(
		ctx context.Context, from hypervisor.Cursor, note func(hypervisor.Cursor) error, use func(io.Reader) error,
	) error
}

// OpenCopies returns what a driver needs to read any part of a disk's files, the newest first. It returns
// errors.ErrUnsupported if they can be read only from their starts.
func OpenCopies(ctx context.Context, files []StoredFile) (copies []hypervisor.OpenCopy, err error) {
	cache := new(disk.BlockCache)
	for _, f := range files {
		copies = append(copies, hypervisor.OpenCopy{
			Offset: f.Offset, End: f.End, Open: sync.OnceValues(func() (io.ReaderAt, error) { return f.Open(ctx, cache) }),
		})
	}
	_, err = copies[len(copies)-1].Open() // If any file is of an earlier release, the oldest is.
	return copies, err
}

// Bookmark says how far the merge of stored files has come, and how far the digest of the present one.
type Bookmark struct {
	At     hypervisor.Bookmark `json:"at,omitzero"`
	Cursor hypervisor.Cursor   `json:"cursor,omitzero"`
	// Merged is how many of the oldest files a host has merged instead, and Used that one has written to the target.
	Merged int  `json:"merged,omitempty"`
	Used   bool `json:"used,omitempty"`
}

// Merge is one reading of the files of a disk, the newest first.
type Merge struct {
	Files []StoredFile
	From  Bookmark
	// Reached, unless it is nil, gets later bookmarks; see hypervisor.Bookmarks.
	Reached func(Bookmark) error
	// Progress gets how much of the files has been read.
	Progress disk.Progress
	// Check, unless it is nil, is called before each file is read.
	Check func() error

	cache  disk.BlockCache
	latest atomic.Pointer[Bookmark] // has the cursor of the file At.Copy
}

// Copies returns what a driver needs for the merge.
func (m *Merge) Copies() (copies []hypervisor.StoredCopy, marks hypervisor.Bookmarks) {
	var total int64
	for n, f := range m.Files {
		before := total
		total += f.FileBytes
		copies = append(copies, func(ctx context.Context, use func(io.Reader) error) error {
			if m.Check != nil {
				if err := m.Check(); err != nil {
					return err
				}
			}
			return m.read(ctx, n, use, func(done int64) {
				if ctx.Err() == nil {
					m.Progress(before+done, total)
				}
			})
		})
	}
	m.latest.Store(&m.From)
	if marks = (hypervisor.Bookmarks{From: m.From.At, Stride: hypervisor.Stride(total)}); m.Reached != nil {
		marks.Reached = func(at hypervisor.Bookmark) error {
			if latest := m.latest.Load(); latest.At.Copy == at.Copy && at.Runs > 0 {
				return m.Reached(Bookmark{At: at, Cursor: latest.Cursor})
			}
			return m.Reached(Bookmark{At: at})
		}
	}
	return copies, marks
}

// read passes the n-th file to use. What an earlier merge has verified of it is read only if use asks for that.
func (m *Merge) read(ctx context.Context, n int, use func(io.Reader) error, report func(done int64)) error {
	f, from := m.Files[n], hypervisor.Cursor{}
	if n < m.From.At.Copy {
		from.Offset = f.FileBytes
	} else if n == m.From.At.Copy && f.ReadFrom != nil {
		from = m.From.Cursor
	}
	var known io.ReaderAt
	if from.Offset > 0 {
		var err error
		if known, err = f.Open(ctx, &m.cache); errors.Is(err, errors.ErrUnsupported) {
			known, from = nil, hypervisor.Cursor{}
		} else if err != nil {
			return err
		}
	}
	pass := func(rest io.Reader) error {
		rest = &progressReader{r: rest, length: f.FileBytes, done: from.Offset, report: report}
		if known == nil {
			return use(rest)
		}
		return use(&skipper{known, io.NewSectionReader(known, 0, from.Offset), rest})
	}
	switch {
	case n < m.From.At.Copy && known != nil:
		return pass(io.MultiReader())
	case f.ReadFrom == nil:
		return f.Read(ctx, pass)
	}
	return f.ReadFrom(ctx, from, func(now hypervisor.Cursor) error {
		m.latest.Store(&Bookmark{At: hypervisor.Bookmark{Copy: n}, Cursor: now})
		return nil
	}, pass)
}

// skipper is the hypervisor.Skipper of a file whose head was verified before. The rest has to be read in any case.
type skipper struct {
	io.ReaderAt
	head *io.SectionReader
	rest io.Reader
}

func (s *skipper) Read(p []byte) (int, error) {
	if n, err := s.head.Read(p); n > 0 || err != io.EOF {
		return n, ignoreEOF(err)
	}
	return s.rest.Read(p)
}

func (s *skipper) SkipTo(offset int64) error {
	_, err := s.head.Seek(min(offset, s.head.Size()), io.SeekStart)
	if err == nil {
		_, err = io.CopyN(io.Discard, s.rest, max(0, offset-s.head.Size()))
	}
	return ignoreEOF(err)
}

func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

// progressReader reports every few MiB how much of a file was read.
type progressReader struct {
	r                   io.Reader
	length, done, shown int64
	report              func(done int64)
}

func (p *progressReader) Read(b []byte) (int, error) {
	n, err := p.r.Read(b)
	p.done += int64(n)
	if n > 0 && (p.done >= p.shown+4*mib || p.done == p.length) {
		p.report(p.done)
		p.shown = p.done
	}
	return n, err
}
