package sim

import (
	"context"
	"fmt"
	"maps"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// FillBase implements hypervisor.Layers.
func (c *conn) FillBase(
	ctx context.Context, uuid string, l hypervisor.Layer, above string, progress func(hypervisor.JobProgress),
) error {
	const method = "FillBase"
	h := c.host
	return c.awaitMerge(ctx, method, progress, func(t *txn) (*merge, error) {
		f, err := t.w.findLayer(h, l)
		if err != nil {
			return nil, err
		}
		next, d := t.w.findFile(h, above), h.domains[uuid]
		inside := d != nil && d.Power.Active() && t.w.standsOn(h, d.currentDef(), f.top)
		isDisk := inside && d.diskIndex(l.Top) >= 0
		switch {
		case f.top.BackingPath != l.Base || above != "" && (next.volume == nil || next.BackingPath != l.Top):
			return nil, fmt.Errorf("%w: %s is not between %s and %q", hypervisor.ErrRefused, l.Top, l.Base, above)
		case above != "" && !h.info().CanCommit():
			return nil, fmt.Errorf("%w: AppArmor forbids a commit", hypervisor.ErrUnsupported)
		case inside && (above == "") != isDisk:
			return nil, fmt.Errorf("%w: domain %s has another overlay on %s", hypervisor.ErrLocked, uuid, l.Top)
		case inside:
			err = d.requireNoJob()
		default:
			_, err = t.w.requireUnused(h, uuid, f.base)
		}
		if err != nil {
			return nil, err
		}
		if isDisk && !h.info().CanCommit() {
			return &merge{}, t.pullBase(h, f)
		}
		if !h.info().CanCommit() {
			f.base.Marks, f.base.Dirty, f.top.Marks, f.top.Dirty = "", nil, "", nil
		}
		m := &merge{layerFiles: f, inside: inside}
		return t.beginMerge(h, method, uuid, m, func(t *txn) error {
			if inside && (h.domains[uuid] != d || !d.Power.Active()) {
				return hypervisor.ErrAborted
			}
			t.mergeBlocks(f, diskBlocks)
			switch {
			case above != "":
				next.BackingPath, next.Content, next.Size = l.Base, nil, 0 // An uploaded header names the old file.
				t.touch(next.volume)
				t.logVolume(next.pool, next.name)
			case isDisk:
				h.merges[uuid] = m // The job stays until a pivot.
			default:
				f.passMarksDown()
			}
			t.logVolume(f.base.pool, f.base.name)
			return nil
		})
	})
}

// pullBase copies the blocks of a base into its layer, which then stands on the file below the base.
func (t *txn) pullBase(h *host, f layerFiles) error {
	if t.w.freeBytes(h, f.top.pool) == 0 {
		return fmt.Errorf("pull into %s: %w", f.top.name, hypervisor.ErrNoSpace)
	}
	dirty := maps.Clone(f.top.Dirty)
	f.top.BackingPath, f.top.BackingFormat = f.base.BackingPath, f.base.BackingFormat
	t.overwrite(f.top, f.top.layer().Over(f.base.layer()))
	f.top.Dirty = dirty
	t.logVolume(f.top.pool, f.top.name)
	return nil
}
