package sim

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskCopy is a disk that is being copied: what it held when that began, and the file that becomes the copy.
type diskCopy struct {
	into    *openVolume
	written writing
	bytes   int64 // on disk, with all that it stood on
	power   hypervisor.Power
}

// CopyDisk copies a disk, as it is when the call arrives. Guests of a simulation have no agent.
func (c *conn) CopyDisk(
	ctx context.Context, uuid, disk, to string, progress func(hypervisor.Job),
) (still bool, err error) {
	const method = "CopyDisk"
	admitted := c.admitTransfer(ctx, method)
	if admitted.err != nil || admitted.dropped {
		return false, c.refusedTransfer(method, admitted)
	}
	copying, err := call(ctx, c.direct(), method, func(t *turn) (*diskCopy, error) {
		copying, err := t.beginCopy(c.host, uuid, disk, to)
		if err != nil {
			return nil, fmt.Errorf("domain %s: %w", uuid, err)
		}
		return copying, nil
	})
	if err != nil {
		return false, err
	}
	tell := func(done int64) {
		if progress != nil {
			progress(hypervisor.Job{BytesTotal: copying.bytes, BytesDone: done, BytesRemaining: copying.bytes - done})
		}
	}
	err = c.transfer(ctx, method, admitted.cut, copying.bytes, tell, func(n int64) (err error) {
		c.world.turn(func(t *turn) { err = copying.into.write(t, n) })
		return err
	})
	if err != nil {
		return false, fmt.Errorf("copy of %s: %w", disk, err)
	}
	_, err = call(ctx, c.direct(), method, func(t *turn) (none, error) { return none{}, copying.finish(t, uuid) })
	if err == nil && admitted.lost {
		return false, c.unknown(method, "the answer was lost")
	}
	return false, err
}

// beginCopy notes what the disk holds now, and opens the file that is to hold it.
func (t *turn) beginCopy(h *host, uuid, disk, to string) (*diskCopy, error) {
	d, err := h.domain(uuid)
	if err != nil {
		return nil, err
	}
	has := slices.ContainsFunc(d.active().Disks, func(one hypervisor.Disk) bool { return one.Path == disk })
	_, v := t.w.disk(h, disk)
	p, target := t.w.disk(h, to)
	switch {
	case !has || v == nil:
		return nil, fmt.Errorf("%w: it has no disk %s", hypervisor.ErrNotFound, disk)
	case target == nil:
		return nil, fmt.Errorf("%w: no volume %s to copy into", hypervisor.ErrRefused, to)
	case target.Format != "qcow2" || target.BackingPath != "" || target.Bytes < v.Bytes:
		return nil, fmt.Errorf("%w: volume %s can't hold %s", hypervisor.ErrRefused, to, disk)
	case d.busy():
		return nil, fmt.Errorf("%w: it is being migrated", hypervisor.ErrState)
	}
	copying := &diskCopy{written: t.w.writtenTo(h, v), power: d.Power}
	for ; v != nil; _, v = t.w.disk(h, v.BackingPath) {
		copying.bytes += v.Allocated
		if v.BackingPath == "" {
			break
		}
	}
	copying.into, err = t.openVolume(h, hypervisor.Pool{Path: p.path, Shared: p.host == ""}, path.Base(to),
		copying.bytes)
	return copying, err
}

// finish makes the copy whole, unless the guest's QEMU has ended, and with it the job.
func (c *diskCopy) finish(t *turn, uuid string) error {
	d := c.into.host.domains[uuid]
	if d == nil || c.power.Active() && !d.Power.Active() {
		return fmt.Errorf("domain %s: %w: it ended before the copy was whole", uuid, hypervisor.ErrAborted)
	}
	v := c.into.file
	v.Incomplete, v.Written = false, c.written
	if c.into.linked() {
		t.changedVolume(c.into.pool, c.into.name)
	}
	return nil
}

// writtenTo says which guest wrote to a disk last: what stands on a copy and was never written is the copy.
func (w *World) writtenTo(h *host, v *volume) writing {
	for v != nil && v.Written == (writing{}) && v.BackingPath != "" {
		_, v = w.disk(h, v.BackingPath)
	}
	if v == nil {
		return writing{}
	}
	return v.Written
}

// EndCopy has nothing to do: a simulated copy that nobody waits for stands still.
func (c *conn) EndCopy(ctx context.Context, uuid string) error {
	_, err := call(ctx, c, "EndCopy", func(*turn) (none, error) { return none{}, nil })
	return err
}
