package sim

import "context"

// MarkBoot sets a mark that goes when the host loses power.
func (c *conn) MarkBoot(ctx context.Context) error {
	_, err := call(ctx, c, "MarkBoot", func(t *txn) (none, error) {
		c.host.Marked = true
		t.logHost(c.host)
		return none{}, nil
	})
	return err
}

// IsBootMarked implements hypervisor.Boots.
func (c *conn) IsBootMarked(ctx context.Context) (bool, error) {
	return call(ctx, c, "IsBootMarked", func(*txn) (bool, error) { return c.host.Marked, nil })
}
