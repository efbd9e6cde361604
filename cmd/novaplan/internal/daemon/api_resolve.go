package daemon

import (
	"context"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// Resolve lists the copies of an instance, or keeps one.
func (b *apiBackend) Resolve(ctx context.Context, req wire.ResolveRequest) (copies *wire.Copies, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) error {
		copies, err = c.Resolve(ctx, req)
		return err
	})
	return copies, err
}
