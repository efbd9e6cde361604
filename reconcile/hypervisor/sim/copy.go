package sim

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskCopy is a copy in progress: the source's state when it began, and the target file.
type diskCopy struct {
	into    *openVolume
	written writeMark
	data    Data
	payload *payload
	bytes   int64 // allocated size, including the backing chain
	power   hypervisor.Power
}

// capture is what a disk held at an earlier instant.
type capture struct {
	data        Data
	incremental bool // it has only the blocks that have changed
}

// CopyDisk copies a disk as it is when the call arrives, or after Options.Freeze.
func (c *conn) CopyDisk(
	ctx context.Context, uuid, disk, to string, _ int64, progress func(hypervisor.JobProgress),
) (still bool, err error) {
	if still, err = c.quiesce(ctx, uuid); err != nil {
		return false, err
	}
	return still, c.copyDisk(ctx, hypervisor.OfDomain(uuid), disk, to, progress, nil)
}

// copyDisk implements CopyDisk. If instead isn't nil, the copy gets that.
func (c *conn) copyDisk(
	ctx context.Context, of hypervisor.Owner, disk, to string, progress func(hypervisor.JobProgress), instead *capture,
) error {
	const method = "CopyDisk"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return c.admissionError(method, admitted)
	}
	copying, err := call(ctx, c.withoutFaults(), method, func(t *txn) (*diskCopy, error) {
		copying, err := t.beginCopy(ctx, c.host, of, disk, to, instead)
		if err != nil {
			return nil, fmt.Errorf("domain %s: %w", of.UUID, err)
		}
		return copying, nil
	})
	if err != nil {
		return err
	}
	report := func(done int64) {
		if progress != nil {
			progress(hypervisor.JobProgress{
				BytesTotal: copying.bytes, BytesDone: done, BytesRemaining: copying.bytes - done,
			})
		}
	}
	err = c.transfer(ctx, method, admitted.cut, copying.bytes, report, func(n int64) (err error) {
		c.world.transact(func(t *txn) { err = copying.into.write(t, roomFor(ctx, n)) })
		return err
	})
	if err != nil {
		return fmt.Errorf("copy of %s: %w", disk, err)
	}
	_, err = call(ctx, c.withoutFaults(), method, func(t *txn) (none, error) {
		return none{}, copying.finish(t, of)
	})
	if err == nil && admitted.lost {
		return c.unknownOutcome(method, "the answer was lost")
	}
	return err
}

// beginCopy captures the state of the source disk and opens the target.
func (t *txn) beginCopy(
	ctx context.Context, h *host, of hypervisor.Owner, disk, to string, instead *capture,
) (*diskCopy, error) {
	d, err := h.findOwner(of)
	if err != nil {
		return nil, err
	}
	has := slices.ContainsFunc(d.currentDef().Disks, func(one hypervisor.Disk) bool { return one.Path == disk })
	_, v := t.w.findDisk(h, disk)
	p, target := t.w.findDisk(h, to)
	switch {
	case !has || v == nil:
		return nil, fmt.Errorf("%w: it has no disk %s", hypervisor.ErrNotFound, disk)
	case target == nil:
		return nil, fmt.Errorf("%w: no volume %s to copy into", hypervisor.ErrRefused, to)
	case target.Format != "qcow2" && !target.isDevice() || target.BackingPath != "" || target.Bytes < v.Bytes:
		return nil, fmt.Errorf("%w: volume %s can't hold %s", hypervisor.ErrRefused, to, disk)
	case d.isMigrating():
		return nil, fmt.Errorf("%w: it is being migrated", hypervisor.ErrState)
	}
	if err := cmp.Or(h.requireNoMerge(of.UUID), t.w.connectDisks(h, disk, to)); err != nil {
		return nil, err
	}
	copying := &diskCopy{written: t.w.lastWriteOf(h, v), payload: t.w.payloadOf(h, disk), power: d.Power}
	copying.data, err = t.w.readChain(h, disk)
	if err != nil {
		return nil, err
	}
	copying.bytes = t.w.allocatedInChain(h, v)
	if instead != nil {
		copying.data = instead.data
		if instead.incremental {
			copying.bytes = t.w.bytesOfChanges(copying.data.Differs(Data{}), copying.bytes)
		}
	}
	if target.isDevice() {
		copying.bytes = min(copying.bytes, target.Bytes)
	}
	copying.into, err = t.openVolume(h, hypervisor.Pool{Path: p.path, Shared: p.host == ""}, path.Base(to),
		roomFor(ctx, copying.bytes))
	return copying, err
}

// finish completes the copy, unless the guest's QEMU has exited and ended the block job.
func (c *diskCopy) finish(t *txn, of hypervisor.Owner) error {
	d, err := c.into.host.findOwner(of)
	if err != nil || c.power.Active() && !d.Power.Active() {
		return fmt.Errorf("domain %s: %w: it ended before the copy was whole", of.UUID, hypervisor.ErrAborted)
	}
	c.into.Incomplete, c.into.Written = false, c.written
	c.into.setPayload(c.payload)
	t.setData(c.into.file, c.data)
	return nil
}

// lastWriteOf returns the last guest write to a disk. An unwritten overlay inherits that of its backing file.
func (w *World) lastWriteOf(h *host, v *volume) writeMark {
	for v != nil && v.Written == (writeMark{}) && v.BackingPath != "" {
		_, v = w.findDisk(h, v.BackingPath)
	}
	if v == nil {
		return writeMark{}
	}
	return v.Written
}

// EndCopy thaws the guest and ends its mirrors, its merge and its CopyVolume. Any other copy advances only while its
// caller waits.
func (c *conn) EndCopy(ctx context.Context, uuid string) error {
	_, err := call(ctx, c, "EndCopy", func(t *txn) (none, error) {
		t.thaw(c.host, uuid)
		delete(c.host.copies, uuid)
		c.host.endMerge(uuid)
		if d := c.host.domains[uuid]; d != nil && d.Mirrors != nil {
			d.Mirrors = nil
			t.logDomain(c.host, uuid)
		}
		return none{}, nil
	})
	return err
}
