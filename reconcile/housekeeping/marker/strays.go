package marker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// FreezeStrays freezes the guests that libvirt has started on other files than those of their shares; see
// state.Instance.Stray.
func (k *Keeper) FreezeStrays(ctx context.Context) error {
	return k.onClaimedHosts(k.LastObservation(), func(host spec.Address) error { return k.Guard.FreezeStrays(ctx, host) })
}

// NoteStrays adds them to a new observation instead. Without a server, most commands can't write the record.
func (k *Keeper) NoteStrays(ctx context.Context, seen *observed.Fleet) {
	_ = k.onClaimedHosts(seen, func(host spec.Address) error { // FreezeStrays reports errors.
		isFaulty := func(p observed.IdlePool) bool { return p.Why != "" && !p.Guarded }
		if slices.ContainsFunc(seen.Hosts[host].Idle, isFaulty) {
			return nil // A look at a pool that hangs would only hold the command up.
		}
		strays, _, err := k.Guard.FindStrays(ctx, host)
		for _, in := range strays {
			seen.Hosts[host].Strays = append(seen.Hosts[host].Strays, in.Address)
		}
		return err
	})
}

func (k *Keeper) onClaimedHosts(seen *observed.Fleet, do func(spec.Address) error) error {
	if seen == nil || k.Record.State().PoolIdentities.Len() == 0 {
		return nil
	}
	hosts := slices.Sorted(maps.Keys(seen.Hosts))
	errs := make([]error, len(hosts))
	loop.Parallel(len(hosts), k.Parallel, func(i int) {
		if h := seen.Hosts[hosts[i]]; h.Reachable && h.Claimed {
			errs[i] = do(hosts[i])
		}
	})
	return errors.Join(errs...)
}
