package transfer

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Download writes a whole volume to w, and returns its length. It fails if less has arrived.
func Download(ctx context.Context, h disk.Host, at disk.Ref, w io.Writer, progress disk.Progress) (int64, error) {
	v, err := at.Get(ctx, h)
	if err != nil {
		return 0, err
	}
	count := &countingWriter{Writer: w}
	if err := at.Download(ctx, h, count, func(n int64) { progress(n, v.FileBytes) }); err != nil {
		return 0, err
	}
	if count.n < v.FileBytes {
		return 0, fmt.Errorf("%d of the %d bytes of %s have arrived", count.n, v.FileBytes, at.Name)
	}
	return count.n, nil
}

type countingWriter struct {
	io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n += int64(n)
	return n, err
}

// AsImage returns a file of a host as the source of an upload into an image cache, which names its files by their
// SHA256 digests. The upload fails unless the file has that digest.
func AsImage(h disk.Host, f File, digest string) disk.File {
	sent := disk.NewDigester(digest)
	open := func(ctx context.Context) (io.ReadCloser, error) {
		sent.Reset()
		d := startDownload(ctx, h, f.At)
		return struct {
			io.Reader
			io.Closer
		}{io.TeeReader(d, sent), d}, nil
	}
	check := func() error {
		if got := fmt.Sprintf("%s%x", SHA256, sent.Sum(nil)); got != digest {
			return fmt.Errorf("the copy of %s differs: %s, not %s", f.At.Name, got, digest)
		}
		return nil
	}
	return disk.NewStreamedFile(f.Format, f.FileBytes, f.Bytes, digest, open, check)
}

// ReadAsImage is AsImage for a file whose digest is not known, so that it has to be read twice. A cached image
// gets the kind of digest that its name has.
func ReadAsImage(ctx context.Context, h disk.Host, f File, progress disk.Progress) (disk.File, error) {
	named, _ := disk.KeyOf(f.At.Name)
	sum := disk.NewDigester(named)
	length, err := Download(ctx, h, f.At, sum, progress)
	f.FileBytes = length
	return AsImage(h, f, fmt.Sprintf("%s%x", SHA256, sum.Sum(nil))), err
}

// AsStored returns a volume of that length as a file that the controller reads. digest may be empty. If the file has
// another, the reading fails at its end, with ErrChanged.
func AsStored(h disk.Host, at disk.Ref, length int64, digest string) StoredFile {
	f := StoredFile{FileBytes: length}
	f.Open = func(ctx context.Context, cache *disk.BlockCache) (io.ReaderAt, error) {
		return cache.OpenRanges(length, func(offset, n int64, w io.Writer) error {
			return h.DownloadRange(ctx, at.Pool, at.Name, offset, min(n, length-offset), w)
		}), nil
	}
	f.ReadFrom = func(
		ctx context.Context, from hypervisor.Cursor, note func(hypervisor.Cursor) error, use func(io.Reader) error,
	) error {
		d := startDownloadAt(ctx, h, at, from.Offset)
		defer d.Close()
		if digest == "" {
			return use(io.TeeReader(d, &offsetNoter{from.Offset, note}))
		}
		whole := sha256.New()
		pieces, err := from.Summer()
		var sum io.Writer = whole
		if AlgorithmOf(digest) == Pieces {
			sum = pieces.Noting(note)
		}
		if err == nil {
			err = use(io.TeeReader(d, sum))
		}
		if err == nil && digest != fmt.Sprintf("%s%x", SHA256, whole.Sum(nil)) && digest != string(Pieces)+pieces.Finish().Sum {
			return fmt.Errorf("%s: %w than when it was made", at.Name, ErrChanged)
		}
		return err
	}
	f.Read = func(ctx context.Context, use func(io.Reader) error) error {
		return f.ReadFrom(ctx, hypervisor.Cursor{}, func(hypervisor.Cursor) error { return nil }, use)
	}
	return f
}

// offsetNoter notes the cursors of a file without a digest.
type offsetNoter struct {
	offset int64
	note   func(hypervisor.Cursor) error
}

func (n *offsetNoter) Write(p []byte) (int, error) {
	n.offset += int64(len(p))
	return len(p), n.note(hypervisor.Cursor{Offset: n.offset / mib * mib})
}

// download streams the content of a volume. The reader must call Close.
type download struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

func startDownload(ctx context.Context, h disk.Host, at disk.Ref) *download {
	return startDownloadAt(ctx, h, at, 0)
}

func startDownloadAt(ctx context.Context, h disk.Host, at disk.Ref, offset int64) *download {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	d := &download{PipeReader: reader, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		if offset == 0 {
			d.err = at.Download(ctx, h, writer, nil)
		} else {
			d.err = h.DownloadRange(ctx, at.Pool, at.Name, offset, math.MaxInt64, writer)
		}
		writer.CloseWithError(d.err)
	}()
	return d
}

// Close cancels the download and waits for it to end.
func (d *download) Close() error {
	_ = d.PipeReader.CloseWithError(io.ErrClosedPipe)
	d.cancel()
	<-d.done
	return nil
}

// failure returns the error that ended the download, or nil if it is still running.
func (d *download) failure() error {
	select {
	case <-d.done:
		return d.err
	default:
		return nil
	}
}
