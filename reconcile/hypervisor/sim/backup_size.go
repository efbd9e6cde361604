package sim

import (
	"context"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MeasureChanges returns all that a disk and its backing files have allocated, because a simulated copy of its changes
// takes that much, unless World.UseExactMarks was called.
func (c *conn) MeasureChanges(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy,
) (map[string]int64, error) {
	return call(ctx, c, "MeasureChanges", func(t *txn) (map[string]int64, error) {
		owner, err := c.host.findOwner(of)
		if err != nil {
			return nil, err
		}
		changes := map[string]int64{}
		for _, d := range disks {
			if _, err := t.w.readChain(c.host, d.Path); err != nil {
				return nil, err
			}
			_, v := t.w.findDisk(c.host, d.Path)
			inMemory := d.MarkInMemory && slices.ContainsFunc(owner.Marks, func(m memoryMark) bool {
				return m.Path == d.Path && m.Name == d.Since
			})
			if inMemory || slices.Contains(strings.Fields(v.Marks), d.Since) {
				changes[d.Path] = t.w.bytesOfChanges(v.Dirty[d.Since], t.w.allocatedInChain(c.host, v))
			}
		}
		return changes, nil
	})
}

// allocatedInChain returns the bytes that a volume and its backing files have allocated.
func (w *World) allocatedInChain(h *host, v *volume) (bytes int64) {
	for ; v != nil; _, v = w.findDisk(h, v.BackingPath) {
		bytes += v.Allocated
		if v.BackingPath == "" {
			break
		}
	}
	return bytes
}
