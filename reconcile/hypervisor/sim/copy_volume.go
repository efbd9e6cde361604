package sim

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// volumeCopy is a CopyVolume in progress.
type volumeCopy struct {
	into    *openVolume
	data    Data
	bytes   int64 // to transfer
	payload *payload
	written writeMark
}

// CopyVolume implements hypervisor.RawPools. A copy that ends early has written half of the blocks. No
// simulated file is compressed.
func (c *conn) CopyVolume(
	ctx context.Context, uuid string, req hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	const method = "CopyVolume"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	if req.MayWrite != nil {
		if err := req.MayWrite(); err != nil {
			return err
		}
	}
	job, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*volumeCopy, error) {
		if err := c.requireCaller(ctx, method, admitted); err != nil {
			return nil, err
		}
		job, err := t.w.readVolume(c.host, req.From, t.w.findFile(c.host, req.To.Path))
		if err == nil {
			err = job.addLayers(t.w, c.host, req)
		}
		if err != nil {
			return nil, err
		}
		if req.Onto.Length > 0 {
			job.data = job.data.Over(t.w.findFile(c.host, req.To.Path).layer())
		}
		return job, job.begin(t, c.host, uuid, req.To)
	})
	if err != nil {
		return err
	}
	return c.runCopy(ctx, method, admitted, uuid, job, func(done int64) {
		if progress != nil {
			progress(hypervisor.SendProgress{Done: done, Total: job.bytes})
		}
	})
}

// requireCaller fails a part of a copy that has waited for longer than its caller.
func (c *conn) requireCaller(ctx context.Context, method string, admitted admission) error {
	select {
	case <-ctx.Done():
	case <-admitted.cut:
	case <-c.closed:
	default:
		return nil
	}
	return c.unknownOutcome(method, "the connection has ended")
}

// runCopy transfers the data of a copy that has begun, and completes it.
func (c *conn) runCopy(
	ctx context.Context, method string, admitted admission, uuid string, job *volumeCopy, progress func(int64),
) error {
	err := c.transfer(ctx, method, admitted.cut, job.bytes, progress, func(n int64) (err error) {
		c.world.transact(func(t *txn) { err = job.into.write(t, n) })
		return err
	})
	if err != nil {
		return fmt.Errorf("copy into %s: %w", job.into.name, err)
	}
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		if err := c.requireCaller(ctx, method, admitted); err != nil {
			return none{}, err
		}
		return none{}, job.finish(t, uuid)
	})
	if err == nil && admitted.lost {
		return c.unknownOutcome(method, "the answer was lost")
	}
	return err
}

// readVolume returns a copy of what a host reads in a volume.
func (w *World) readVolume(h *host, from hypervisor.Content, to file) (job *volumeCopy, err error) {
	if to.volume == nil {
		return nil, fmt.Errorf("the volume to copy into: %w", hypervisor.ErrNotFound)
	}
	job = &volumeCopy{bytes: min(to.Bytes, EmptyDisk), written: untracked}
	if from.Path == "" {
		return job, nil
	}
	if err := w.connectDisks(h, from.Path); err != nil {
		return nil, err
	}
	job.data, err = w.readChain(h, from.Path)
	if err != nil {
		return nil, err
	}
	f := w.findFile(h, from.Path)
	writer, isOpen := w.writerOf(f)
	switch {
	case f.volume == to.volume || f.Bytes > to.Bytes:
		return nil, fmt.Errorf("%w: volume %s can't hold %s", hypervisor.ErrRefused, to.name, from.Path)
	case from.Format != "raw" && from.Format != f.Format && (f.isDevice() || f.Size == 0):
		return nil, fmt.Errorf("%w: %s is not in the format %q", hypervisor.ErrRefused, from.Path, from.Format)
	case isOpen && w.isLockedOut(h, f.lock(), writer):
		return nil, fmt.Errorf("%s: %w", from.Path, hypervisor.ErrLocked)
	case isOpen, f.Incomplete, from.Format == "raw" && f.Format != "raw":
		job.data = filledWith(Garbage)
	default:
		job.payload = w.payloadOf(h, from.Path)
	}
	job.bytes = max(job.bytes, min(f.Allocated, f.Bytes))
	return job, nil
}

// addLayers adds what lies below the volume that is copied. A merged disk keeps the mark of its last write.
func (job *volumeCopy) addLayers(w *World, h *host, req hypervisor.VolumeCopy) error {
	_, top := w.findDisk(h, req.From.Path)
	if top == nil || top.BackingPath == "" && len(req.Below) == 0 {
		return nil
	}
	to := w.findFile(h, req.To.Path)
	if !to.isDevice() {
		job.written = w.lastWriteOf(h, top)
	}
	for _, v := w.findDisk(h, top.BackingPath); v != nil; _, v = w.findDisk(h, v.BackingPath) {
		job.bytes = min(job.bytes+v.Allocated, top.Bytes)
	}
	for _, at := range req.Below {
		f := w.findFile(h, at)
		if f.volume == nil || f.Incomplete {
			return fmt.Errorf("%w: %s can't be copied into %s", hypervisor.ErrRefused, at, req.To.Path)
		}
		job.data, job.bytes = job.data.Over(f.layer()), max(job.bytes, min(f.Allocated, top.Bytes))
	}
	return nil
}

// begin opens the target, and ends the host's earlier copy for the same uuid.
func (job *volumeCopy) begin(t *txn, h *host, uuid string, to hypervisor.Content) (err error) {
	if err := t.w.connectDisks(h, to.Path); err != nil {
		return err
	}
	f := t.w.findFile(h, to.Path)
	if to.Format != f.Format {
		if to.Format != "raw" {
			return fmt.Errorf("%w: %s is not in the format %q", hypervisor.ErrRefused, to.Path, to.Format)
		}
		job.data = filledWith(Garbage)
	}
	if writer, isOpen := t.w.guests.locks[f.lock()]; isOpen {
		if err := t.meetWriter(h, uuid, f.lock(), writer); err != nil {
			return err
		}
	}
	half := f.layer()
	copy(half[:diskBlocks/2], job.data[:])
	pool := hypervisor.Pool{Path: f.pool.path, Shared: f.pool.host == ""}
	job.into, err = t.openVolume(h, pool, f.name, job.bytes)
	if err != nil {
		return err
	}
	t.setData(f, half)
	h.copies = orEmpty(h.copies)
	h.copies[uuid] = job
	return nil
}

func (job *volumeCopy) finish(t *txn, uuid string) error {
	to := job.into
	if to.host.copies[uuid] != job {
		return fmt.Errorf("copy into %s: %w", to.name, hypervisor.ErrAborted)
	}
	if err := t.w.connectDisks(to.host, to.lock().path); err != nil {
		return err
	}
	delete(to.host.copies, uuid)
	to.Incomplete, to.Written = false, job.written
	to.setPayload(job.payload)
	t.setData(to.file, job.data)
	return nil
}
