package hostwork

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// Access is the way to the hosts for one piece of work in one epoch. It is not safe for concurrent use. A copy shares
// the open hosts and what is known of their claims; see Fork.
type Access struct {
	*Env
	Log   *slog.Logger
	Epoch uint64
	// These are as the record had them when the work began.
	Desired        *state.Desired
	Cluster, Fleet string

	// The rest may be nil.

	Aborted <-chan struct{} // closed to end every Wait
	Reporter
	// Refuse returns an error for a host that the work has given up, and must not call any more.
	Refuse func(spec.Address) error
	// CheckWanted fails if the record no longer wants the work. It is asked before a claim counts.
	CheckWanted func(state.State) error
	// IdleMark stands in for the time of a file's last write, in a pool that has no such times; see Fingerprint.
	IdleMark func(context.Context, hypervisor.Host, spec.Address) (string, error)

	opened  map[spec.Address]hypervisor.Host
	claimed map[spec.Address]bool // the hosts whose claims were verified
}

// Fork returns an access for another goroutine.
func (a *Access) Fork() Access {
	fork := *a
	fork.opened, fork.claimed = maps.Clone(a.opened), maps.Clone(a.claimed)
	return fork
}

// DoubtClaims makes ClaimedHost verify each claim again. Call it before each part of a long work, because another
// cluster may have taken a host over during the part before.
func (a *Access) DoubtClaims() { clear(a.claimed) }

// DoubtClaim is DoubtClaims for one host.
func (a *Access) DoubtClaim(host spec.Address) { delete(a.claimed, host) }

// SkipClaims makes ClaimedHost return some hosts without a look at their claims, for work that only reads them. Earlier
// copies of the access are not affected.
func (a *Access) SkipClaims(hosts ...spec.Address) {
	a.claimed = map[spec.Address]bool{}
	for _, host := range hosts {
		a.claimed[host] = true
	}
}

// Host returns the host for reading, with a deadline on each call.
func (a *Access) Host(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	if a.Refuse != nil {
		if err := a.Refuse(address); err != nil {
			return nil, err
		}
	}
	if h := a.opened[address]; h != nil {
		return h, nil
	}
	h, err := a.Hosts.Host(ctx, address)
	if err != nil {
		return nil, err
	}
	h = timed.WrapWithLog(h, a.Limits, a.Log.With("host", string(address)))
	a.opened[address] = h
	return h, nil
}

// ClaimedHost returns the host for making changes. It verifies our claim only once; see DoubtClaims.
func (a *Access) ClaimedHost(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	h, err := a.Host(ctx, address)
	if err != nil || a.claimed[address] {
		return h, err
	}
	if err := a.EnsureClaim(ctx, address, h); err != nil {
		return nil, err
	}
	a.claimed[address] = true
	return h, nil
}

// EnsureClaim claims the host for this epoch, unless another cluster or a later epoch of ours holds it.
func (a *Access) EnsureClaim(ctx context.Context, address spec.Address, h hypervisor.Host) error {
	claim, err := h.GetClaim(ctx)
	st := a.Record.State()
	if a.CheckWanted != nil {
		if err := a.CheckWanted(st); err != nil {
			return err
		}
	}
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
	case err != nil:
		return err
	case claim.Cluster != a.Cluster:
		return fmt.Errorf("%w: %w: %s belongs to fleet %q (cluster %s): takeover is a command of its own",
			ErrForeign, hypervisor.ErrClaimed, a.HostName(address), claim.Fleet, claim.Cluster)
	case claim.Epoch > a.Epoch:
		return fmt.Errorf("%w: %s was claimed by epoch %d after %d",
			ErrLost, a.HostName(address), claim.Epoch, a.Epoch)
	case claim.Epoch > st.Epoch:
		return fmt.Errorf("%w: epoch %d has worked on %s, and this record doesn't know of it: it is an old copy",
			ErrAhead, claim.Epoch, a.HostName(address))
	case claim.Epoch == a.Epoch:
		return nil
	}
	if err := a.commitEpoch(ctx); err != nil {
		return err
	}
	if err := a.CheckLeader(); err != nil {
		return err
	}
	if err := a.checkSameMachine(ctx, address, h); err != nil {
		return err
	}
	return h.SetClaim(ctx, hypervisor.Claim{
		Cluster: a.Cluster, Fleet: a.Fleet, Epoch: a.Epoch, Endpoint: a.Endpoint,
	})
}

// commitEpoch commits the epoch to the record before any host learns of it. Only the first claim in an epoch has to
// write anything.
func (a *Access) commitEpoch(ctx context.Context) error {
	if a.Record.State().Epoch >= a.Epoch {
		return nil
	}
	return a.Commit(ctx, state.Command{TakeUp: &state.BeginEpoch{Epoch: a.Epoch}})
}

// checkSameMachine fails if another machine has replaced the recorded one. It would have neither the guests nor the
// disks.
func (a *Access) checkSameMachine(ctx context.Context, address spec.Address, h hypervisor.Host) error {
	recorded, ok := a.Record.State().Hosts.Get(string(address))
	if !ok || recorded.Inventory.UUID == "" {
		return nil
	}
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, time.Minute)) // One connection leads to one machine.
	if err != nil {
		return err
	}
	if info.UUID != recorded.Inventory.UUID {
		return fmt.Errorf("%w: %s answers as another machine: its UUID was %s and is %s; see `novaplan plan`",
			ErrForeign, a.HostName(address), recorded.Inventory.UUID, info.UUID)
	}
	return nil
}

// CheckLeader fails unless this process still leads in the work's epoch.
func (a *Access) CheckLeader() error {
	if term := a.Record.Term(); term != a.Epoch {
		return fmt.Errorf("%w: epoch %d is over, it is %d", ErrLost, a.Epoch, term)
	}
	return nil
}

// HostName returns the host's name for messages.
func (a *Access) HostName(address spec.Address) string {
	if a.Desired != nil {
		if h := a.Desired.Index.Hosts[address]; h != nil {
			return h.Name
		}
	}
	return address.Short()
}

// IsFenced reports whether the spec or the record now has the host as off.
func (a *Access) IsFenced(address spec.Address) bool {
	return a.Record.State().HostMode(address) == spec.ModeFenced
}
