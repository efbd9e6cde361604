package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
)

// repairInterval is the pause between attempts to rewrite a journal that failed.
const repairInterval = time.Second

// repairJournal rewrites the whole journal after a write has failed, for example on a full disk. Changes since the
// failure stay in effect. Their callers got an unknown outcome and will observe the host again.
func (w *World) repairJournal(now time.Time) {
	if w.broken == nil || w.journal == nil || w.closed || now.Sub(w.lastRepair).Abs() < repairInterval {
		return
	}
	w.lastRepair = now
	if w.journal.compact(w.writeSnapshot) == nil {
		w.broken = nil
	}
}

// RecreateJournal writes the journal again after it was removed from the world's folder.
func (w *World) RecreateJournal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.journal == nil || w.closed {
		return nil
	}
	if err := w.journal.recreateFolder(); err != nil {
		return fmt.Errorf("simulated hosts in %s: %w", w.journal.dir, err)
	}
	if err := w.journal.compact(w.writeSnapshot); err != nil {
		return fmt.Errorf("simulated hosts in %s: %w", w.journal.dir, err)
	}
	w.broken = nil
	return nil
}

// recreateFolder creates the folder and its lock file if they are missing.
func (j *journal) recreateFolder() error {
	if err := os.MkdirAll(j.dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(j.dir, "lock")
	ours, err := j.lock.Stat()
	if err != nil {
		return err
	}
	if there, err := os.Stat(path); err == nil && os.SameFile(ours, there) {
		return nil
	}
	lock, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if err := platform.TryLock(lock); err != nil {
		lock.Close()
		return fmt.Errorf("in use by another process: %w", err)
	}
	j.lock.Close()
	j.lock = lock
	return nil
}
