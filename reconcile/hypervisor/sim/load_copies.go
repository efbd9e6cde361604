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
	job, size, err := readCopies(ctx, load.Copies)
	if err != nil {
		return err
	}
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		if err := c.requireCaller(ctx, method, admitted); err != nil {
			return none{}, err
		}
		switch to := t.w.findFile(c.host, load.To.Path); {
		case to.volume == nil:
			return none{}, fmt.Errorf("the volume to fill: %w", hypervisor.ErrNotFound)
		case size == 0 || size > to.Bytes:
			return none{}, fmt.Errorf("%w: volume %s can't hold these copies", hypervisor.ErrRefused, to.name)
		case load.Room > 0 && job.bytes > load.Room:
			return none{}, fmt.Errorf("%w: the data takes %d MiB", hypervisor.ErrNoSpace, job.bytes>>20)
		}
		return none{}, job.begin(t, c.host, uuid, load.To)
	})
	if err != nil {
		return err
	}
	return c.runCopy(ctx, method, admitted, uuid, job, nil)
}

// MergeCopies implements hypervisor.Merger. The disk gets the content of a raw volume, which is its Data.
func (*World) MergeCopies(
	ctx context.Context, _ int64, copies []hypervisor.StoredCopy, write func([]byte, int64) error,
) error {
	merged, _, err := readCopies(ctx, copies)
	if err != nil {
		return err
	}
	head := make([]byte, headSize)
	merged.data.Encode(head)
	return write(head, 0)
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
