package observe

import (
	"context"
	"errors"
	"path"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
)

// measurePooled asks the pools for the sizes that a domain can't tell while it is off.
func (ob Observer) measurePooled(ctx context.Context, conn domainReader, disks []hypervisor.FoundDisk) error {
	for i := range disks {
		d := &disks[i]
		if p := portability.PoolOfDevice(ob.Pools, *d); p != nil && d.Bytes == 0 {
			v, err := conn.GetVolume(ctx, hypervisor.Pool{Path: p.Path, Shared: p.Shared}, path.Base(d.Path))
			d.Bytes, d.Missing = v.Bytes, errors.Is(err, hypervisor.ErrNotFound)
			if err != nil && !d.Missing {
				return err
			}
		}
	}
	return nil
}
