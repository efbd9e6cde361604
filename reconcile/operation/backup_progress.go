package operation

import (
	"context"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
)

// verifyingStore reports the progress of reading the disks of a backup.
type verifyingStore struct {
	backup.Store
	r *Runner
	b *state.Backup
}

// Get implements backup.Store.
func (s verifyingStore) Get(ctx context.Context, name string, w io.Writer) error {
	for n, d := range s.b.Disks {
		if name == backup.FileOf(s.b, n) {
			progress := s.r.transferProgress("verifying " + d.Name + " of " + s.b.ID)
			w = io.MultiWriter(w, &progressWriter{total: d.StoredBytes, progress: progress})
		}
	}
	return s.Store.Get(ctx, name, w)
}

// progressWriter reports how many bytes were written to it.
type progressWriter struct {
	done, total int64
	progress    Progress
}

func (w *progressWriter) Write(p []byte) (int, error) {
	w.done += int64(len(p))
	w.progress(w.done, w.total)
	return len(p), nil
}
