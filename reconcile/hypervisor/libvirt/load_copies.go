package libvirt

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync/atomic"

	golibvirt "github.com/digitalocean/go-libvirt"
	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/flatten"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/storagexml"
)

// LoadCopies implements hypervisor.Loads. This process decodes the files, and writes their data to a copier that
// serves the volume.
func (h *host) LoadCopies(
	ctx context.Context, id string, load hypervisor.LoadRequest, progress func(hypervisor.JobProgress),
) error {
	target, err := h.volumeAt(ctx, load.To.Path)
	if err != nil {
		return err
	}
	l := &loading{LoadRequest: load, progress: progress}
	if err = l.checkRoom(ctx, sizeOf(target, load.To.Format)); err == nil {
		err = h.withServedVolume(ctx, id, load.To, func(c *nbd.Client, hash hasher) error {
			return l.fill(ctx, c, hash)
		})
	}
	if own := l.copyErr.Load(); own != nil && ctx.Err() == nil {
		return *own
	}
	return h.failChange("fill "+load.To.Path, err)
}

// withServedVolume calls fn with write access to a volume that no domain uses, and with its hasher, which may be nil.
func (h *host) withServedVolume(
	ctx context.Context, id string, v hypervisor.Content, fn func(*nbd.Client, hasher) error,
) error {
	ctx, copier := h.apartIfOnCeph(ctx, "", v.Path), copierID(id)
	if err := h.endCopier(ctx, copier); err != nil {
		return err
	}
	serve := func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		socket, err := h.privateSocket(ctx, dom, rand.Text()[:16]+".sock") // No other QEMU may guess it.
		var nodes []string
		if err == nil {
			nodes, err = h.monitor(ctx, dom).CopierNodes(1)
		}
		if err == nil {
			err = h.monitor(ctx, dom).ServeForWriting(socket)
		}
		opened := false
		if err == nil {
			err = h.withExport(ctx, copier.String(), socket, storagexml.Export, nil, func(c *nbd.Client) error {
				opened = true
				return fn(c, h.writtenHasher(ctx, copierMonitor(rpc, dom), nodes[0]))
			})
		}
		if !opened && isRefusal(err) {
			return fmt.Errorf("%w: QEMU's NBD server is out of reach: %v", hypervisor.ErrUnsupported, err)
		}
		return err
	}
	disk := domainxml.CopierSource{Path: v.Path, Format: v.Format, Sparse: true, Served: true}
	return h.withFramesIfAny(ctx, copier, disk, func(disks []domainxml.CopierSource) error {
		return h.onCopier(ctx, copier, disks, serve)
	})
}

// loading is one run of LoadCopies.
type loading struct {
	hypervisor.LoadRequest
	progress func(hypervisor.JobProgress)
	copyErr  atomic.Pointer[error] // of a copy, for which the host is not to blame
}

// MergeCopies implements hypervisor.Merger.
func (*Driver) MergeCopies(
	ctx context.Context, bytes int64, copies []hypervisor.StoredCopy, marks hypervisor.Bookmarks,
	write func([]byte, int64) error,
) error {
	reached := func(_ *flatten.Disk, at hypervisor.Bookmark) error { return marks.Reached(at) }
	l := &loading{LoadRequest: hypervisor.LoadRequest{Copies: copies, Bookmarks: marks}}
	_, err := l.decode(ctx, bytes, write, reached)
	return err
}

// SumCopies implements hypervisor.Merger.
func (*Driver) SumCopies(bytes int64, copies []hypervisor.OpenCopy, s hypervisor.Summed) ([]hypervisor.PieceSum, error) {
	return flatten.NewReader(bytes, copies).Sum(s)
}

// OpenCopies implements hypervisor.Merger.
func (*Driver) OpenCopies(bytes int64, copies []hypervisor.OpenCopy) io.ReaderAt {
	return flatten.NewReader(bytes, copies)
}

// decode passes the data of the copies to write, and the bookmarks to reached, unless that is nil.
func (l *loading) decode(
	ctx context.Context, size int64, write func([]byte, int64) error,
	reached func(*flatten.Disk, hypervisor.Bookmark) error,
) (*flatten.Disk, error) {
	var writeErr error
	disk := flatten.NewDisk(size, func(p []byte, offset int64) error {
		writeErr = write(p, offset)
		return writeErr
	})
	marks := hypervisor.Bookmarks{From: l.Bookmarks.From, Stride: l.Bookmarks.Stride}
	if reached != nil && l.Bookmarks.Reached != nil {
		marks.Reached = func(at hypervisor.Bookmark) error {
			writeErr = reached(disk, at)
			return writeErr
		}
	}
	disk.UseBookmarks(marks)
	for _, read := range l.Copies {
		if err := disk.Add(func(use func(io.Reader) error) error { return read(ctx, use) }); err != nil {
			if writeErr == nil {
				l.copyErr.Store(&err)
			}
			return nil, cmp.Or(writeErr, err)
		}
	}
	return disk, nil
}

func (l *loading) checkRoom(ctx context.Context, size int64) error {
	if l.Room == 0 {
		return nil
	}
	var data int64
	_, err := l.decode(ctx, size, func(p []byte, _ int64) error {
		data += int64(len(p))
		return nil
	}, nil)
	if err == nil && data > l.Room {
		return fmt.Errorf("%w: the data takes %d MiB", hypervisor.ErrNoSpace, data>>20)
	}
	return err
}

func (l *loading) fill(ctx context.Context, to blockDevice, hash hasher) error {
	w := newComparingWriter(ctx, to, hash)
	disk, err := l.decode(ctx, to.Size(), w.write, func(disk *flatten.Disk, at hypervisor.Bookmark) error {
		if err := l.settle(w, disk, false); err != nil {
			return err
		}
		*w = *newComparingWriter(ctx, to, hash)
		err := l.Bookmarks.Reached(at)
		if err != nil {
			l.copyErr.Store(&err)
		}
		return err
	})
	if err != nil {
		return cmp.Or(w.requests.Wait(), err)
	}
	return l.settle(w, disk, true)
}

// settle makes all durable that a disk has passed on. The writer is of no use afterwards.
func (l *loading) settle(w *comparingWriter, disk *flatten.Disk, isComplete bool) error {
	err := w.sendBatch()
	if err == nil && (l.Used || !hypervisor.TypeOf(l.To.Path).Traits().Thin) {
		err = l.zero(w, disk.Zeros(isComplete))
	}
	if err = cmp.Or(w.requests.Wait(), err); err != nil {
		return err
	}
	return w.to.Flush()
}

// zero removes old content from ranges of a volume that was not blank.
func (l *loading) zero(w *comparingWriter, ranges iter.Seq2[int64, int64]) error {
	for at, length := range ranges {
		for end := at + length; at < end; at += zeroBytes {
			if err := w.zero(at, min(zeroBytes, end-at)); err != nil {
				return err
			}
			if size := w.to.Size(); l.progress != nil {
				l.progress(hypervisor.JobProgress{BytesTotal: size, BytesDone: at, BytesRemaining: size - at})
			}
		}
	}
	return nil
}

// blockDevice is the part of an nbd.Client that fills a volume.
type blockDevice interface {
	io.ReaderAt
	io.WriterAt
	Size() int64
	Zero(offset, length int64) error
	Flush() error
}

const (
	// A device may have to write every zero, and a flush all that the host has cached. These keep each request short.
	zeroBytes  = 32 << 20
	flushBytes = 512 << 20
)

// comparingWriter has several writes under way, and verifies each of them. A failure shows in a later call.
type comparingWriter struct {
	to        blockDevice
	checks    *checker
	requests  *errgroup.Group
	failure   func() error
	spare     chan []byte
	batch     []byte // adjacent writes that aren't sent yet
	batchAt   int64
	unflushed int64
}

func newComparingWriter(ctx context.Context, to blockDevice, hash hasher) *comparingWriter {
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(checkedAtOnce)
	return &comparingWriter{
		to: to, checks: &checker{volume: to, hash: hash}, requests: requests, failure: ctx.Err,
		spare: make(chan []byte, checkedAtOnce+2),
	}
}

func (w *comparingWriter) write(p []byte, offset int64) (err error) {
	if offset != w.batchAt+int64(len(w.batch)) || len(w.batch)+len(p) > checkedBytes {
		err = w.sendBatch()
		w.batchAt = offset
	}
	w.batch = append(w.batch, p...)
	return err
}

func (w *comparingWriter) sendBatch() error {
	data, at := w.batch, w.batchAt
	if len(data) == 0 {
		return nil
	}
	select {
	case w.batch = <-w.spare:
	default:
		w.batch = nil
	}
	return w.start(int64(len(data)), func() error {
		defer func() { w.spare <- data[:0] }()
		err := eachChunk(data, at, servedChunkBytes, func(chunk []byte, at int64) error {
			_, err := w.to.WriteAt(chunk, at)
			return err
		})
		if err != nil {
			return err
		}
		return w.compare(data, at)
	})
}

// zero reads back only the end of its range, or the whole volume would cross the network.
func (w *comparingWriter) zero(offset, length int64) error {
	return w.start(length, func() error {
		if err := w.to.Zero(offset, length); err != nil {
			return err
		}
		n := min(length, 512)
		return w.compare(make([]byte, n), offset+length-n)
	})
}

// start runs a request that changes length bytes, as soon as it has its turn.
func (w *comparingWriter) start(length int64, request func() error) error {
	w.requests.Go(request)
	w.unflushed += length
	if w.unflushed >= flushBytes {
		w.unflushed = 0
		w.requests.Go(w.to.Flush)
	}
	return w.failure()
}

func (w *comparingWriter) compare(want []byte, offset int64) error {
	err := w.checks.check(want, offset)
	if errors.Is(err, errReadBackDiffers) {
		return fmt.Errorf("%w: %w", hypervisor.ErrAborted, err)
	}
	return err
}
