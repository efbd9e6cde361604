package sim

import (
	"context"
	"fmt"
)

// BootID implements hypervisor.BootIdentifier.
func (c *conn) BootID(ctx context.Context) (string, error) {
	return call(ctx, c, "BootID", func(*txn) (string, error) { return c.host.bootID(), nil })
}

func (h *host) bootID() string { return fmt.Sprint(h.uuid, "/", h.Boots) }
