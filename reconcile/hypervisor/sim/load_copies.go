package sim

import (
	"context"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// LoadCopies implements hypervisor.Loads. It reads the copies, and goes on like CopyVolume.
func (c *conn) LoadCopies(
	ctx context.Context, uuid string, load hypervisor.LoadRequest, _ func(hypervisor.JobProgress),
) error {
	const method = "LoadCopies"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	marks := load.Bookmarks
	for done := marks.From.Copy; ; done++ {
		upTo := len(load.Copies)
		if c.world.opts.Stride > 0 && marks.Reached != nil {
			upTo = min(upTo, done+1)
		}
		err := c.loadSome(ctx, uuid, load, admitted, done, upTo)
		if err != nil || upTo == len(load.Copies) {
			return err
		}
		if err := marks.Reached(hypervisor.Bookmark{Copy: upTo}); err != nil {
			return err
		}
	}
}

// loadSome adds the copies up to one to a volume that has the first few already. Only the last meets a fault.
func (c *conn) loadSome(
	ctx context.Context, uuid string, load hypervisor.LoadRequest, admitted admission, done, upTo int,
) error {
	const method = "LoadCopies"
	before, _, err := readCopies(ctx, load.Copies[:done])
	if err != nil {
		return err
	}
	job, size, err := readCopies(ctx, load.Copies[done:upTo])
	if err != nil {
		return err
	}
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		if err := c.requireCaller(ctx, method, admitted); err != nil {
			return none{}, err
		}
		to := t.w.findFile(c.host, load.To.Path)
		switch {
		case to.volume == nil:
			return none{}, fmt.Errorf("the volume to fill: %w", hypervisor.ErrNotFound)
		case size == 0 || size > to.Bytes:
			return none{}, fmt.Errorf("%w: volume %s can't hold these copies", hypervisor.ErrRefused, to.name)
		case load.Room > 0 && job.bytes > load.Room:
			return none{}, fmt.Errorf("%w: the data takes %d MiB", hypervisor.ErrNoSpace, job.bytes>>20)
		}
		for i, value := range before.data { // Those blocks are not written again.
			if value != 0 {
				job.data[i] = to.layer()[i]
			}
		}
		return none{}, job.begin(t, c.host, uuid, load.To)
	})
	if err != nil {
		return err
	}
	if upTo < len(load.Copies) {
		admitted.cut, admitted.lost = admission{}.cut, false
	}
	return c.runCopy(ctx, method, admitted, uuid, job, nil)
}

// MergeCopies implements hypervisor.Merger. The disk gets the content of a raw volume, which is its Data.
func (*World) MergeCopies(
	ctx context.Context, _ int64, copies []hypervisor.StoredCopy, _ hypervisor.Bookmarks, write func([]byte, int64) error,
) error {
	merged, _, err := readCopies(ctx, copies)
	if err != nil {
		return err
	}
	head := make([]byte, headSize)
	merged.data.Encode(head)
	return write(head, 0)
}

// OpenCopies implements hypervisor.Merger.
func (*World) OpenCopies(_ int64, copies []hypervisor.OpenCopy) io.ReaderAt {
	return openCopies(copies)
}

type openCopies []hypervisor.OpenCopy

func (all openCopies) ReadAt(p []byte, offset int64) (int, error) {
	var data Data
	head := make([]byte, headSize)
	for _, c := range all {
		file, err := c.Open()
		if err == nil {
			_, err = file.ReadAt(head, 0)
		}
		if err != nil {
			return 0, err
		}
		data = data.Over(ParseData(head))
	}
	clear(head)
	data.Encode(head)
	clear(p[copy(p, head[min(offset, headSize):]):])
	return len(p), nil
}

// readCopies lays copies over each other, and returns the size of their disk.
func readCopies(ctx context.Context, copies []hypervisor.StoredCopy) (job *volumeCopy, size int64, err error) {
	job = &volumeCopy{}
	for _, read := range copies {
		err := read(ctx, func(r io.Reader) error {
			head := make([]byte, headSize)
			if _, err := io.ReadFull(r, head); err != nil {
				return err
			}
			rest, err := io.Copy(io.Discard, r)
			header, _ := parseQcow2Header(head)
			job.data, job.bytes = job.data.Over(ParseData(head)), max(job.bytes, min(headSize+rest, header.Bytes))
			size = max(size, header.Bytes)
			return err
		})
		if err != nil {
			return nil, 0, err
		}
	}
	return job, size, nil
}
