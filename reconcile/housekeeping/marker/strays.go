package marker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/loop"
)

// FreezeStrays freezes the guests that libvirt has started on other files than those of their shares; see state.Instance.Stray.
func (k *Keeper) FreezeStrays(ctx context.Context) error {
	seen := k.LastObservation()
	if seen == nil || k.Record.State().PoolIdentities.Len() == 0 {
		return nil
	}
	hosts := slices.Sorted(maps.Keys(seen.Hosts))
	errs := make([]error, len(hosts))
	loop.Parallel(len(hosts), k.Parallel, func(i int) {
		if h := seen.Hosts[hosts[i]]; h.Reachable && h.Claimed {
			errs[i] = k.Guard.FreezeStrays(ctx, hosts[i])
		}
	})
	return errors.Join(errs...)
}
