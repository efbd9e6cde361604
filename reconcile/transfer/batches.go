package transfer

import (
	"context"
	"slices"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// batch is the files of a source from first to before end. Unless it has the oldest, it is laid over the target, and
// covers the range onto.
type batch struct {
	first, end int
	onto       hypervisor.Range
}

// planBatches splits the merge of a backup in parts, so that an interruption costs about a stride. The oldest batch
// comes first.
func (t *transfer) planBatches(ctx context.Context) error {
	files := t.From.Stored
	isPart := func(f StoredFile) bool { return f.End-f.Offset < f.Bytes }
	if !t.Resumable || !t.route.Convert || t.route.Pack || t.readsStored() || !slices.ContainsFunc(files, isPart) {
		return nil
	}
	h, err := t.Host(ctx, t.To.Host)
	if err != nil {
		return err
	}
	if info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute)); err != nil || !info.CanCommit() {
		return err
	}
	stride := h.Stride(t.sourceBytes()) / 2 // Parts are about equal, and two of them would be too much.
	for end := len(files) - t.lastBookmark().Merged; end > 0; {
		b, bytes, from, to := batch{first: end, end: end}, int64(0), t.diskBytes(), int64(0)
		for ; b.first > 0 && (bytes == 0 || bytes < stride); b.first-- {
			f := files[b.first-1]
			bytes, from, to = bytes+f.FileBytes, min(from, f.Offset), max(to, f.End)
		}
		if end < len(files) {
			b.onto = hypervisor.Range{Offset: from, Length: to - from}
		}
		t.batches, end = append(t.batches, b), b.first
	}
	return nil
}

// mergeBatches verifies and merges one batch after the other, and commits the progress.
func (t *transfer) mergeBatches(ctx context.Context) error {
	for _, b := range t.batches {
		if err := t.From.Verify(ctx, b.first, b.end); err != nil {
			return err
		}
		t.used = true
		err := t.merge(ctx, t.From.Files, b)
		if err == nil && b.first > 0 {
			err = t.commitBookmark(ctx, Bookmark{Merged: len(t.From.Files) - b.first})
		}
		if err != nil {
			return err
		}
		if t.route.Carrier != NoCarrier {
			t.CleanUp(ctx)
		}
	}
	return nil
}
