package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// PoolUsage lists the files of the pools, and says what fills each. pool and host are names, or "" for all.
func (c *Controller) PoolUsage(ctx context.Context, pool, host string) ([]planner.PoolUsage, error) {
	pools, hosts, err := selectPools(c.rec.State().Whole(), pool, host)
	if err != nil {
		return nil, err
	}
	var about []spec.Address
	if host != "" {
		about = append(about, hosts[0].Address)
	}
	seen, err := c.observeFor(ctx, forFollowUp, nil, about...)
	if err != nil {
		return nil, err
	}
	st := c.rec.State()
	all := locatePools(st, seen, pools, hosts)
	if len(all) == 0 && pool != "" && host != "" {
		return nil, &state.Refusal{Code: state.Unknown, Message: fmt.Sprintf("host %s doesn't have the pool %s; "+
			"without a host, all that have it are shown", hosts[0].Name, pools[0].Name)}
	}
	at, ledger := map[spec.Address][]*planner.PoolUsage{}, planner.NewPoolLedger(st)
	for i := range all {
		at[all[i].Host] = append(at[all[i].Host], &all[i])
	}
	c.fleet.ForEachHost(slices.Sorted(maps.Keys(at)), func(a spec.Address) {
		for _, u := range at[a] {
			if files, err := c.readPool(ctx, u); err != nil {
				u.Problem = spec.WithoutLogins(err.Error())
			} else {
				ledger.Divide(u, files)
			}
		}
	})
	return all, nil
}

// selectPools returns the pools and hosts that two words name. An empty word stands for all.
func selectPools(s *spec.Spec, pool, host string) (pools []spec.Pool, hosts []spec.Host, _ error) {
	isNamed := func(word, name string, a spec.Address) bool { return word == "" || word == name || word == string(a) }
	var names []string
	for _, p := range s.Pools {
		if names = append(names, p.Name); isNamed(pool, p.Name, p.Address) || pool == p.Path {
			pools = append(pools, p)
		}
	}
	hosts = slices.DeleteFunc(slices.Clone(s.Hosts), func(h spec.Host) bool { return !isNamed(host, h.Name, h.Address) })
	switch {
	case pool != "" && len(pools) == 0:
		return nil, nil, &state.Refusal{Code: state.Unknown, Message: fmt.Sprintf(
			"the applied spec has no pool %.80q; it has %s", pool, cmp.Or(strings.Join(names, ", "), "none"))}
	case host != "" && len(hosts) == 0:
		return nil, nil, &state.Refusal{Code: state.Unknown, Message: fmt.Sprintf(
			"the applied spec has no host %.80q; `novaplan status` lists its hosts", host)}
	}
	return pools, hosts, nil
}

// locatePools returns each local pool on each host that has it, and each shared pool with one such host.
func locatePools(st state.State, seen *observed.Fleet, pools []spec.Pool, hosts []spec.Host) (all []planner.PoolUsage) {
	index := map[string]int{}
	answers := func(a spec.Address) bool { return seen.Hosts[a] != nil && seen.Hosts[a].Reachable }
	for _, p := range pools {
		for _, h := range hosts {
			known, ok := st.Hosts.Get(string(h.Address))
			if !ok || !slices.ContainsFunc(known.Inventory.Pools, func(i state.PoolInventory) bool { return i.Path == p.Path }) {
				continue
			}
			u := planner.PoolUsage{Name: p.Name, Pool: state.NewPool(p), Host: h.Address}
			key := state.PoolKey(u.Host, u.Pool)
			if at, isListed := index[key]; !isListed {
				index[key], all = len(all), append(all, u)
			} else if !answers(all[at].Host) {
				all[at].Host = u.Host
			}
		}
	}
	return all
}

// readPool sets the size and the free room of a pool, and returns the bytes that each of its files takes.
func (c *Controller) readPool(ctx context.Context, u *planner.PoolUsage) (map[string]int64, error) {
	conn, err := c.fleet.Open(ctx, u.Host)
	if err != nil {
		return nil, err
	}
	h, pool := timed.Wrap(conn, c.fleet.Limits), disk.HostPool(u.Pool)
	volumes, err := h.SelectVolumes(ctx, pool, func(string) bool { return true })
	if err != nil && !errors.Is(err, hypervisor.ErrNotFound) { // A pool that has never had a disk isn't there yet.
		return nil, err
	}
	info, err := observe.PeekPool(ctx, h, pool)
	u.Size, u.Free = info.Capacity, info.Available
	files := make(map[string]int64, len(volumes))
	for _, v := range volumes {
		files[v.Path] = v.Allocated
	}
	return files, err
}
