package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
)

// resealInterval is how often the record is searched again while the file has older keys. A request may commit secrets
// that it sealed just before the key changed.
const resealInterval = time.Minute

// resealSecrets proposes secrets.ResealCommands. It runs on the leader until ctx ends.
func (s *server) resealSecrets(ctx context.Context) error {
	var done string
	var doneAt time.Time
	for loop.Sleep(ctx, keyPollInterval) == nil {
		names := s.keys()
		if len(names) < 2 {
			task.Rest(ctx)
			continue
		}
		if names[0] == done && time.Since(doneAt) < resealInterval {
			continue
		}
		key, err := s.sealer.loadKey()
		if err != nil {
			continue // pollKeys will find it gone too
		}
		for _, command := range secrets.ResealCommands(key, s.node.State()) {
			result, failed := s.node.Propose(ctx, command)
			if err = errors.Join(err, failed); result.Refused != nil {
				err = errors.Join(err, result.Refused)
			}
		}
		task.Report(ctx, err)
		if err == nil {
			done, doneAt = key.Keys()[0].ID, time.Now()
		} else if ctx.Err() == nil {
			s.log.Warn("secrets are not yet sealed with the new key", "error", err)
		}
	}
	return ctx.Err()
}
