package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
)

// recoverAfter is how long a journal that couldn't be written is left alone before the next try.
const recoverAfter = time.Second

// mend writes the whole world down anew when the journal couldn't be written, as on a full disk. What happened since
// then was answered to nobody, and is so all the same: whoever asked looks again.
func (w *World) mend(now time.Time) {
	if w.broken == nil || w.journal == nil || w.closed || now.Sub(w.tried).Abs() < recoverAfter {
		return
	}
	w.tried = now
	if w.journal.compact(w.snapshot) == nil {
		w.broken = nil
	}
}

// Renew writes the world down again in its folder, from which its journal was removed.
func (w *World) Renew() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.journal == nil || w.closed {
		return nil
	}
	if err := w.journal.renew(); err != nil {
		return fmt.Errorf("simulated hosts in %s: %w", w.journal.dir, err)
	}
	if err := w.journal.compact(w.snapshot); err != nil {
		return fmt.Errorf("simulated hosts in %s: %w", w.journal.dir, err)
	}
	w.broken = nil
	return nil
}

// renew makes the folder and its lock when they aren't there.
func (j *journal) renew() error {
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
