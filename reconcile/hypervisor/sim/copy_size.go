package sim

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// MeasureCopy returns what a volume has allocated, because no simulated file is compressed.
func (c *conn) MeasureCopy(ctx context.Context, pool hypervisor.Pool, name string) (int64, error) {
	v, err := c.GetVolume(ctx, pool, name)
	return v.Allocated, err
}
