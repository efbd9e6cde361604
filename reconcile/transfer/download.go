package transfer

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"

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

// AsStored returns a volume as a copy that the controller reads. digest may be empty. If the file has another, the
// reading fails at its end, with ErrChanged.
func AsStored(h disk.Host, at disk.Ref, digest string) hypervisor.StoredCopy {
	return func(ctx context.Context, use func(io.Reader) error) error {
		d := startDownload(ctx, h, at)
		defer d.Close()
		if digest == "" {
			return use(d)
		}
		whole, pieces := sha256.New(), hypervisor.NewSummer()
		var sum io.Writer = whole
		if AlgorithmOf(digest) == Pieces {
			sum = pieces
		}
		if err := use(io.TeeReader(d, sum)); err != nil {
			return err
		}
		if digest != fmt.Sprintf("%s%x", SHA256, whole.Sum(nil)) && digest != string(Pieces)+pieces.Finish().Sum {
			return fmt.Errorf("%s: %w than when it was made", at.Name, ErrChanged)
		}
		return nil
	}
}

// download streams the content of a volume. The reader must call Close.
type download struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

func startDownload(ctx context.Context, h disk.Host, at disk.Ref) *download {
	ctx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	d := &download{PipeReader: reader, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(d.done)
		d.err = at.Download(ctx, h, writer, nil)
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
