package gitsource

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/internal/platform"
)

// Probe asks the repository for the branch, and fetches nothing. It may run beside Fetch, and fails as that would.
func (m *Mirror) Probe(ctx context.Context) error {
	if err := platform.MkdirPrivate(m.Dir); err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	_, err := m.askForTip(ctx)
	return err
}
