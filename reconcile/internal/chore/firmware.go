package chore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/firmware"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/reconcile/internal/reach"
	"github.com/novaplan/novaplan/spec"
)

// firmwareReads limits the copies that one round renews on a host. Each takes about ten calls.
const firmwareReads = 32

// RefreshFirmware renews the oldest copies of UEFI variables and TPM state on each host, and makes the missing ones.
func (k *Keeper) RefreshFirmware(ctx context.Context) error {
	st, seen := k.Fleet.Record.State(), k.Fleet.LastObservation()
	if seen == nil || !reach.IsSurveyed(st) {
		return nil
	}
	hasFirmware := map[string]bool{}
	for _, o := range seen.Hosts {
		for i := range o.Domains {
			if d := &o.Domains[i]; d.HasFirmware {
				hasFirmware[d.UUID] = true
			}
		}
	}
	guests := map[spec.Address][]*state.Instance{} // also by the hosts that died under them
	for _, in := range st.Instances.All() {
		if (hasFirmware[in.UUID] || st.FirmwareOf(in.UUID).HasContent()) && st.HasSettledFirmware(in) {
			guests[in.Host] = append(guests[in.Host], in)
			for _, left := range st.AllFirmware(in.UUID, state.FirmwareLeft) {
				if host := st.HostOfFirmware(left); host != in.Host {
					guests[host] = append(guests[host], in)
				}
			}
		}
	}
	var mu sync.Mutex
	var failed []error
	k.Fleet.ForEachHost(slices.Sorted(maps.Keys(guests)), func(host spec.Address) {
		if o := seen.Hosts[host]; o == nil || !o.Reachable || !o.Claimed {
			return
		}
		if err := k.refreshFirmwareOn(ctx, st, host, guests[host]); err != nil {
			mu.Lock()
			defer mu.Unlock()
			failed = append(failed, fmt.Errorf("copies of UEFI variables and TPM state on %s: %w",
				reach.HostName(st, host), err))
		}
	})
	return errors.Join(failed[:min(len(failed), 3)]...) // Without a key, all hosts fail alike.
}

// refreshFirmwareOn goes on after a guest has failed, and returns the first error.
func (k *Keeper) refreshFirmwareOn(
	ctx context.Context, st state.State, host spec.Address, guests []*state.Instance,
) (failed error) {
	h, err := k.Fleet.OpenClaimed(ctx, st, host)
	if err != nil {
		return err
	}
	readAt := func(in *state.Instance) time.Time { return cmp.Or(st.FirmwareOf(in.UUID), &state.Firmware{}).At }
	slices.SortStableFunc(guests, func(a, b *state.Instance) int { return readAt(a).Compare(readAt(b)) })
	same, renewed := &state.NoteFirmware{At: time.Now().UTC()}, 0
	for _, in := range guests {
		var note *state.NoteFirmware
		err := k.Firmware.Salvage(ctx, h, host, in.Address, in.UUID)
		if err == nil && in.Host == host && renewed < firmwareReads {
			note, err = k.readFirmware(ctx, h, in)
		}
		if note != nil && !readAt(in).IsZero() {
			renewed++
		}
		if note != nil && note.Put != nil {
			err = cmp.Or(commit.One(ctx, k.Fleet.Record, state.Command{NoteFirmware: note}), err)
		} else if note != nil {
			same.Unchanged = append(same.Unchanged, in.UUID)
		}
		if err != nil && !errors.Is(err, firmware.ErrBooting) {
			failed = cmp.Or(failed, fmt.Errorf("%s: %w", in.Address, err))
		}
		if ctx.Err() != nil || hypervisor.IsUnanswered(err) {
			break
		}
	}
	if len(same.Unchanged) > 0 {
		err = commit.One(ctx, k.Fleet.Record, state.Command{NoteFirmware: same})
	}
	return cmp.Or(failed, err)
}

func (k *Keeper) readFirmware(
	ctx context.Context, h hypervisor.Host, in *state.Instance,
) (*state.NoteFirmware, error) {
	d, err := h.GetDomain(ctx, in.UUID)
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return nil, err
	}
	if err != nil || d.Stamp == nil || d.Stamp.Generation > in.Generation || d.Held {
		return nil, nil // Plans deal with such a domain.
	}
	return k.Firmware.Read(ctx, h, in, &d)
}

// PruneFirmware drops the copies that nothing can use any more.
func (k *Keeper) PruneFirmware(ctx context.Context) error {
	if st := k.Fleet.Record.State(); len(st.UnusedFirmware()) == 0 || !reach.IsSurveyed(st) {
		return nil
	}
	return commit.One(ctx, k.Fleet.Record, state.Command{NoteFirmware: &state.NoteFirmware{Prune: true}})
}
