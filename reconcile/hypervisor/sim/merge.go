package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// merge is a MergeLayer, CommitLayer or FillBase in progress. It writes half of the blocks when it begins, and goes on without
// its caller until EndCopy. It isn't journalled, so it breaks off with the process that holds the World.
type merge struct {
	layerFiles
	bytes  int64
	inside bool  // the guest's own QEMU does it
	err    error // nil once it has succeeded
}

// MergeLayer implements hypervisor.Layers. A lock that keeps it from a guest's disk counts as a violation.
func (c *conn) MergeLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	const method = "MergeLayer"
	return c.awaitMerge(ctx, method, progress, func(t *txn) (*merge, error) {
		f, err := t.w.findLayer(c.host, l)
		if err != nil {
			return nil, err
		}
		if f.top.Bytes < f.base.Bytes {
			return nil, fmt.Errorf("%w: %s is smaller than %s", hypervisor.ErrRefused, l.Top, l.Base)
		}
		for _, one := range []file{f.base, f.top} {
			guest, err := t.w.requireUnused(c.host, uuid, one)
			if guest != "" {
				t.addViolation(Violation{Kind: DiskTwice, UUID: guest, Hosts: []string{c.name}, Path: one.lock().path})
			}
			if err != nil {
				return nil, err
			}
		}
		f.base.Marks, f.base.Dirty, f.base.Written = "", nil, untracked
		return t.beginMerge(c.host, method, uuid, &merge{layerFiles: f}, func(t *txn) error {
			t.mergeBlocks(f, diskBlocks)
			return nil
		})
	})
}

// CommitLayer implements hypervisor.Layers.
func (c *conn) CommitLayer(
	ctx context.Context, uuid string, l hypervisor.Layer, progress func(hypervisor.JobProgress),
) error {
	const method = "CommitLayer"
	h, back := c.host, []hypervisor.DiskRename{{From: l.Top, To: l.Base}}
	return c.awaitMerge(ctx, method, progress, func(t *txn) (*merge, error) {
		d, err := h.findDomain(uuid)
		switch {
		case err != nil:
			return nil, err
		case d.diskIndex(l.Top) < 0 && d.diskIndex(l.Base) < 0:
			return nil, fmt.Errorf("domain %s: %w: it has no disk %s", uuid, hypervisor.ErrNotFound, l.Top)
		case d.diskIndex(l.Top) < 0:
			return &merge{}, t.switchDisks(h, d, back) // Only the persistent definition may be left to do.
		}
		f, err := t.w.findLayer(h, l)
		if err != nil {
			return nil, err
		}
		isPulled := f.top.BackingPath == f.base.BackingPath
		if !isPulled && t.w.findFile(h, f.top.BackingPath).volume != f.base.volume {
			return nil, fmt.Errorf("%w: %s is no overlay of %s", hypervisor.ErrRefused, l.Top, l.Base)
		}
		if err := d.requireNoJob(); err != nil {
			return nil, err
		}
		if isPulled || !h.info().CanCommit() {
			if err := t.prepareRewrite(h, f, d.Power.Active(), isPulled); err != nil {
				return nil, err
			}
		}
		return t.beginMerge(h, method, uuid, &merge{layerFiles: f, inside: d.Power.Active()}, func(t *txn) error {
			if h.domains[uuid] != d || d.diskIndex(l.Top) < 0 {
				return hypervisor.ErrAborted
			}
			t.letWrite(h, uuid)
			t.mergeBlocks(f, diskBlocks)
			f.passMarksDown()
			t.logVolume(f.base.pool, f.base.name)
			return t.switchDisks(h, d, back)
		})
	})
}

// prepareRewrite does what precedes a merge on a host that forbids commits. An active guest's layer pulls in its base,
// which the mirror then empties.
func (t *txn) prepareRewrite(h *host, f layerFiles, isActive, isPulled bool) error {
	if isActive && !isPulled {
		if err := t.pullBase(h, f); err != nil {
			return err
		}
	}
	f.base.Marks, f.base.Dirty = "", nil
	if isActive {
		t.overwrite(f.base, Data{})
	} else {
		f.top.Marks, f.top.Dirty = "", nil
	}
	return nil
}

// passMarksDown gives a base the history of its committed layer. It keeps the marks that the layer has lost, and those
// have seen every block of the layer.
func (f layerFiles) passMarksDown() {
	own := f.base.Dirty
	f.base.takeHistory(f.top.volume)
	for _, mark := range slices.Sorted(maps.Keys(own)) {
		if _, has := f.base.Dirty[mark]; !has {
			f.base.Marks, f.base.Dirty = f.base.Marks+" "+mark, orEmpty(f.base.Dirty)
			f.base.Dirty[mark] = own[mark] | f.top.layer().Differs(Data{})
		}
	}
}

// awaitMerge sends the call that begins a merge, and waits for its end.
func (c *conn) awaitMerge(
	ctx context.Context, method string, progress func(hypervisor.JobProgress), begin func(*txn) (*merge, error),
) error {
	cut := c.cutSignal()
	m, err := call(ctx, c, method, begin)
	if err != nil {
		return err
	}
	report := func(done int64) {
		if progress != nil {
			progress(hypervisor.JobProgress{BytesTotal: m.bytes, BytesDone: done, BytesRemaining: m.bytes - done})
		}
	}
	if err := c.transfer(ctx, method, cut, m.bytes, report, func(int64) error { return nil }); err != nil {
		return err
	}
	_, err = call(ctx, c.withoutFaults(), method, func(*txn) (none, error) { return none{}, m.err })
	return err
}

// beginMerge ends the earlier merge for uuid, writes half of the blocks, and schedules finish. The fault Break ends it
// there.
func (t *txn) beginMerge(h *host, method, uuid string, m *merge, finish func(*txn) error) (*merge, error) {
	h.endMerge(uuid)
	m.bytes, m.err = m.top.Allocated, fmt.Errorf("merge into %s: %w", m.base.name, hypervisor.ErrAborted)
	t.mergeBlocks(m.layerFiles, diskBlocks/2)
	if t.w.freeBytes(h, m.base.pool) == 0 {
		return nil, fmt.Errorf("merge into %s: %w", m.base.name, hypervisor.ErrNoSpace)
	}
	if t.w.triggerFault(func(f Fault) bool { return f.Kind == Break && f.matches(h.name, method) }).Kind != "" {
		return nil, m.err
	}
	h.merges = orEmpty(h.merges)
	h.merges[uuid] = m
	takes := t.w.transferTime(m.bytes, t.w.opts.UploadSpeed) / transferSteps * transferSteps
	t.w.schedule.Add(t.now.Add(takes), func(t *txn) {
		if h.merges[uuid] == m {
			h.endMerge(uuid)
			m.err = finish(t)
		}
	})
	return m, nil
}

// mergeBlocks writes the first n blocks of a layer into its base, which grows to the layer's size.
func (t *txn) mergeBlocks(f layerFiles, n int) {
	f.base.Bytes, f.base.Incomplete = max(f.base.Bytes, f.top.Bytes), f.base.Incomplete || f.top.Incomplete
	t.overwrite(f.base, f.top.layer().Only(1<<n-1).Over(f.base.layer()))
}

// endMerge leaves the merge for uuid as far as it has come.
func (h *host) endMerge(uuid string) { delete(h.merges, uuid) }

// requireNoMerge returns ErrState while a domain's QEMU commits a layer.
func (h *host) requireNoMerge(uuid string) error {
	if m := h.merges[uuid]; m != nil && m.inside {
		return fmt.Errorf("%w: it commits %s", hypervisor.ErrState, m.top.name)
	}
	return nil
}

// meetMerges refuses a guest whose files a copier merges into. As in meetWriter, that counts as a violation.
func (t *txn) meetMerges(h *host, def *hypervisor.Definition) error {
	for _, m := range h.merges {
		if at := m.base.lock().path; !m.inside && t.w.standsOn(h, def, m.base) {
			t.addViolation(Violation{Kind: DiskTwice, UUID: def.UUID, Hosts: []string{h.name}, Path: at})
			return fmt.Errorf("%w: a merge writes to %s", hypervisor.ErrLocked, at)
		}
	}
	return nil
}
