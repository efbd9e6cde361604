// Package reach finds and opens the hosts through which a file can be read or deleted outside an operation.
// The packages trash, imagecache, marker, sweep and chore share it.
package reach

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/internal/commit"
	"github.com/novaplan/novaplan/spec"
)

// Fleet is the controller's access to the record and the hosts.
type Fleet struct {
	Record   Record
	Log      *slog.Logger
	Limits   timed.Limits
	Parallel int // limit on hosts that are queried at once

	Open            func(context.Context, spec.Address) (hypervisor.Host, error)
	LastObservation func() *observed.Fleet
	Pools           func(state.State) []spec.Pool
	// Approving holds off approvals while it is locked.
	Approving sync.Locker
}

// Record is the replicated record, with the term in which this process leads.
type Record interface {
	commit.Record
	Term() uint64
}

const maxHostsForNetworkedPool = 3

// HostsReaching lists the hosts that can reach a pool's files: the given host and, for a shared pool, all others of the
// spec.
func (f *Fleet) HostsReaching(st state.State, host spec.Address, pool state.Pool) []spec.Address {
	hosts := []spec.Address{host}
	if !pool.Shared || st.Desired == nil {
		return hosts
	}
	for i := range st.Desired.Spec.Hosts {
		if a := st.Desired.Spec.Hosts[i].Address; a != host {
			hosts = append(hosts, a)
		}
	}
	if seen := f.LastObservation(); seen != nil && pool.Traits().Networked {
		// If the pool hangs, every host that is tried costs a timeout.
		usable := slices.DeleteFunc(slices.Clone(hosts), func(a spec.Address) bool {
			o := seen.Hosts[a]
			return o == nil || !o.Claimed || o.PoolProblem(pool.Path) != nil
		})
		if len(usable) == 0 {
			return hosts[:1]
		}
		return usable[:min(len(usable), maxHostsForNetworkedPool)]
	}
	return hosts
}

// OpenClaimed opens a host and verifies that it is claimed by this cluster, and not by a later epoch.
func (f *Fleet) OpenClaimed(
	ctx context.Context, st state.State, address spec.Address,
) (hypervisor.Host, error) {
	if seen := f.LastObservation(); seen != nil && seen.Hosts[address] != nil &&
		planner.Replaced(st, address, seen.Hosts[address].Inventory) {
		return nil, fmt.Errorf("%s answers as another machine", HostName(st, address))
	}
	h, err := f.Open(ctx, address)
	if err != nil {
		return nil, err
	}
	h = timed.Wrap(h, f.Limits)
	claim, err := h.GetClaim(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", HostName(st, address), err)
	}
	task.Progress(ctx) // Chores come here for each file, guest or pool.
	if claim.Cluster != st.ClusterID {
		return nil, fmt.Errorf("%s: %w: cluster %s", HostName(st, address), hypervisor.ErrClaimed, claim.Cluster)
	}
	if claim.Epoch > f.Record.Term() {
		return nil, fmt.Errorf("%w: %s was claimed by epoch %d",
			commit.ErrNotLeader, HostName(st, address), claim.Epoch)
	}
	return h, nil
}

// longestHold is how long a chore may keep repairs, evacuations and applies from being approved.
const longestHold = 2 * time.Second

// ChangeWhile makes a small change on a host if the record allows it, and reports whether the record still does
// afterwards. It holds off approvals meanwhile, so that is nearly always so. But a host that takes longer than
// longestHold doesn't delay them, and the caller must then cope with a change that is no longer allowed.
func (f *Fleet) ChangeWhile(isAllowed func(state.State) bool, change func() error) (bool, error) {
	f.Approving.Lock()
	unlock := sync.OnceFunc(f.Approving.Unlock)
	defer unlock()
	defer time.AfterFunc(longestHold, unlock).Stop()
	if !isAllowed(f.Record.State()) {
		return false, nil
	}
	err := change()
	return isAllowed(f.Record.State()), err
}

// ForEachHost calls do for each host, with at most f.Parallel calls running at once.
func (f *Fleet) ForEachHost(hosts []spec.Address, do func(spec.Address)) {
	loop.Parallel(len(hosts), f.Parallel, func(i int) { do(hosts[i]) })
}

// HostName returns the host's name for messages.
func HostName(st state.State, address spec.Address) string {
	if st.Desired != nil {
		if h := st.Desired.Index.Hosts[address]; h != nil {
			return h.Name
		}
	}
	if h, ok := st.Hosts.Get(string(address)); ok && h.Name != "" {
		return h.Name
	}
	return address.Short()
}

// IsSurveyed reports whether the record knows all hosts and their contents.
func IsSurveyed(st state.State) bool { return !st.Incomplete && len(st.Unread()) == 0 }

// KnownHosts returns the hosts of the spec, and those that have left it but are still recorded.
func KnownHosts(st state.State) (all []spec.Address) {
	for address := range st.Hosts.All() {
		all = append(all, spec.Address(address))
	}
	if st.Desired != nil {
		for i := range st.Desired.Spec.Hosts {
			all = append(all, st.Desired.Spec.Hosts[i].Address)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
