package sim

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// ChecksumFile implements hypervisor.StoredFiles.
func (c *conn) ChecksumFile(
	ctx context.Context, _ string, pool hypervisor.Pool, name string, _ int64, progress func(done, total int64),
) (hypervisor.FileSum, error) {
	const method = "ChecksumFile"
	admitted, sum := c.admitTransfer(ctx, method), hypervisor.NewSummer()
	if admitted.err != nil || admitted.dropped || admitted.lost {
		return hypervisor.FileSum{}, c.admissionError(method, admitted)
	}
	from, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeReader, error) {
		f, err := t.w.findVolume(c.host, pool, name)
		if err != nil {
			return nil, err
		}
		return f.reader(name)
	})
	if err != nil {
		return hypervisor.FileSum{}, err
	}
	report := func(done int64) { progress(done, from.size) }
	err = c.transfer(ctx, method, admitted.cut, from.size, report, func(n int64) error {
		_, err := io.CopyN(sum, from, n)
		return err
	})
	return sum.Finish(), err
}

// CopyLayers implements hypervisor.StoredFiles like CopyVolume. No simulated file is compressed.
func (c *conn) CopyLayers(
	ctx context.Context, uuid string, req hypervisor.LayerCopy, progress func(hypervisor.SendProgress),
) error {
	const method = "CopyLayers"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	job, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeCopy, error) {
		if err := c.requireCaller(ctx, method, admitted); err != nil {
			return nil, err
		}
		job, err := t.w.readLayers(c.host, req)
		if err != nil {
			return nil, err
		}
		return job, job.begin(t, c.host, uuid, req.To)
	})
	if err != nil {
		return err
	}
	return c.runCopy(ctx, method, admitted, uuid, job, func(done int64) {
		progress(hypervisor.SendProgress{Done: done, Total: job.bytes})
	})
}

// readLayers returns a copy of the disk that layers make up.
func (w *World) readLayers(h *host, req hypervisor.LayerCopy) (*volumeCopy, error) {
	to := w.findFile(h, req.To.Path)
	job, err := w.readVolume(h, hypervisor.Content{}, to)
	if err != nil {
		return nil, err
	}
	for _, at := range slices.Backward(req.Layers) {
		f := w.findFile(h, at)
		if f.volume == nil || f.Incomplete || req.Bytes > to.Bytes {
			return nil, fmt.Errorf("%w: %s can't be copied into %s", hypervisor.ErrRefused, at, req.To.Path)
		}
		job.data, job.bytes = f.layer().Over(job.data), max(job.bytes, min(f.Allocated, req.Bytes))
		job.written, job.payload = f.Written, f.Payload
	}
	return job, nil
}
