package daemon

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
)

// backupCheckInterval is how often a member looks whether it could make the backups.
const backupCheckInterval = time.Minute

// logBackupProblems warns once of each instance whose backups would fail here, until ctx ends. Followers do so too,
// because they have folders of their own and may lead next.
func (s *server) logBackupProblems(ctx context.Context) {
	known := map[string]bool{}
	for wait := time.Duration(0); loop.Sleep(ctx, wait) == nil; {
		wait = backendRetryDelay
		if active, during, done := s.controllers.acquire(ctx); active != nil {
			problems := active.BackupProblems(during)
			interrupted := during.Err() != nil
			if done(); interrupted {
				continue
			}
			now := map[string]bool{}
			for _, p := range problems {
				key := string(p.Instance + " " + p.Host) // The figures in the text change.
				now[key] = true
				if !known[key] {
					s.log.Warn("a backup block won't work", "instance", string(p.Instance), "why", p.Why)
				}
			}
			task.Report(ctx, nil)
			known, wait = now, backupCheckInterval
		}
	}
}
