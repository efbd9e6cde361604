package reconcile

import (
	"context"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// Observe reads the hosts of the spec in force and of desired, which may be nil. It changes nothing on them, and fails
// only if ctx ends.
func (c *Controller) Observe(ctx context.Context, desired *spec.Spec) (*planner.Observed, error) {
	defer c.hosts.hold()()
	record := c.rec.State()
	st := record.HostsAs(desired)
	request := c.newObserveRequest(st, desired)
	request.Hosts, request.Disks, request.CPUs = c.hostsToObserve(st, desired), RecordedDisks(st), RecordedCPUs(st)
	seen, err := request.At(ctx, time.Now().UTC())
	if err != nil {
		return nil, err
	}
	for address, h := range seen.Hosts {
		if h.Reachable {
			c.hosts.markSeen(address, seen.At)
		}
	}
	if st.Desired == record.Desired { // Otherwise the hosts have other addresses than in the record.
		c.mu.Lock()
		c.seen = seen
		c.mu.Unlock()
	}
	return seen, nil
}

// newObserveRequest returns a request for an observation. The caller adds the hosts.
func (c *Controller) newObserveRequest(st state.State, desired *spec.Spec) observe.Look {
	c.simulateNetworks(desired)
	return observe.Look{
		Pools: c.poolsToObserve(st, desired), Revision: st.Revision, Cluster: st.ClusterID,
		Open: c.hosts.connect, LastSeen: c.hosts.lastSeen,
		Recorded: func(a spec.Address) *state.Inventory {
			if h, ok := st.Hosts.Get(string(a)); ok {
				return &h.Inventory
			}
			return nil
		},
		Parallel: c.opts.ParallelHosts, Connect: c.opts.Connect, Last: c.lastSeen(),
	}
}

// RecordedDisks returns a function that gives the names of the recorded volumes and instance disks in a host's pool,
// including disks that are being migrated there. It walks the whole record once for all shared pools, and only the
// host's instances for a local pool.
func RecordedDisks(st state.State) func(spec.Address, spec.Pool) map[string]bool {
	shared := sync.OnceValue(func() fileNames {
		names := volumeFiles(st)
		for _, in := range st.Instances.All() {
			if in.Pool.Shared {
				names.addDisks(in.Host, in)
			}
		}
		return names
	})
	volumes := sync.OnceValue(func() fileNames { return volumeFiles(st) })
	return func(host spec.Address, pool spec.Pool) map[string]bool {
		key := state.PoolKey(host, state.Pool{Path: pool.Path, Shared: pool.Shared})
		if pool.Shared {
			return shared()[key]
		}
		names := fileNames{key: maps.Clone(volumes()[key])}
		for _, a := range st.Residents(host) {
			if in, ok := st.Instances.Get(string(a)); ok && !in.Pool.Shared {
				names.addDisks(host, in)
			}
		}
		return names[key]
	}
}

// fileNames are the names of the files in each pool, by state.PoolKey.
type fileNames map[string]map[string]bool

func volumeFiles(st state.State) fileNames {
	names := fileNames{}
	for _, v := range st.Volumes.All() {
		names.add(v.Host, v.Pool, v.Path)
	}
	return names
}

func (f fileNames) add(host spec.Address, pool state.Pool, file string) {
	f.of(host, pool)[path.Base(file)] = true
}

func (f fileNames) of(host spec.Address, pool state.Pool) map[string]bool {
	key := state.PoolKey(host, pool)
	if f[key] == nil {
		f[key] = map[string]bool{}
	}
	return f[key]
}

// addDisks adds the files of an instance as they are, or will be, on a host.
func (f fileNames) addDisks(host spec.Address, in *state.Instance) {
	names := f.of(host, in.Pool)
	for _, d := range in.Files() {
		names[path.Base(d.Path)] = true
	}
}

// RecordedCPUs returns the CPU models of the recorded instances, shelved ones included.
func RecordedCPUs(st state.State) []string {
	known := map[string]bool{}
	for _, in := range st.Instances.All() {
		known[in.CPU] = true
	}
	for _, s := range st.Shelved.All() {
		known[s.Instance.CPU] = true
	}
	delete(known, "")
	return slices.Sorted(maps.Keys(known))
}

// lastSeen returns the last look, nil when there was none.
func (c *Controller) lastSeen() *planner.Observed {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

// hostsToObserve returns the hosts of desired, those of the spec in force, and recorded hosts that left the spec,
// without duplicates.
func (c *Controller) hostsToObserve(st state.State, desired *spec.Spec) []*spec.Host {
	var all []*spec.Host
	known := map[spec.Address]bool{}
	add := func(h *spec.Host) {
		if !known[h.Address] {
			known[h.Address] = true
			all = append(all, h)
		}
	}
	if desired != nil {
		for i := range desired.Hosts {
			add(&desired.Hosts[i])
		}
	}
	if st.Desired != nil {
		for i := range st.Desired.Spec.Hosts {
			add(&st.Desired.Spec.Hosts[i])
		}
	}
	for address, recorded := range st.Hosts.All() {
		if known[spec.Address(address)] {
			continue
		}
		if block := recorded.Block(); block != nil {
			add(block)
			continue
		}
		if h, err := c.hosts.findBlock(spec.Address(address)); err == nil {
			add(h)
		}
	}
	return all
}

// poolsToObserve returns all pools that an instance uses or may use, one for each path.
func (c *Controller) poolsToObserve(st state.State, desired *spec.Spec) []spec.Pool {
	var all []spec.Pool
	if desired != nil {
		all = append(all, desired.Pools...)
	}
	if st.Desired != nil {
		all = append(all, st.Desired.Spec.Pools...)
	}
	if wanted := c.specOrCurrent(desired); len(wanted.Pools) == 0 || hasDefaultPool(st) {
		all = append(all, spec.Pool{Name: "default", Type: spec.PoolDir, Path: state.DefaultPool})
	}
	for _, p := range st.PoolsInUse() {
		all = append(all, spec.Pool{Name: path.Base(p.Path), Type: spec.PoolDir, Path: p.Path, Shared: p.Shared})
	}
	var pools []spec.Pool
	known := map[string]bool{}
	for _, p := range all {
		if p.Path = st.PoolPath(p.Path); !known[p.Path] {
			known[p.Path] = true
			pools = append(pools, p)
		}
	}
	return pools
}

// hasDefaultPool reports whether any host's inventory has the default pool. Instances that were created before the spec
// had a pool block still have their disks there.
func hasDefaultPool(st state.State) bool {
	for _, h := range st.Hosts.All() {
		if slices.ContainsFunc(h.Inventory.Pools, func(p state.PoolInventory) bool {
			return p.Path == state.DefaultPool
		}) {
			return true
		}
	}
	return false
}

// Plan observes the hosts and computes the plan for desired, or for the spec in force if desired is nil. It writes
// nothing.
func (c *Controller) Plan(
	ctx context.Context, desired *spec.Spec, opts planner.Options,
) (*planner.Plan, *planner.Observed, error) {
	plan, seen, _, err := c.computePlan(ctx, desired, opts)
	return plan, seen, err
}

// computePlan is Plan, and also returns the state that it planned from: the record with desired applied. It refuses a
// spec that would leave the fleet empty, whatever its origin, unless opts.Destroy is set.
func (c *Controller) computePlan(
	ctx context.Context, desired *spec.Spec, opts planner.Options,
) (*planner.Plan, *planner.Observed, state.State, error) {
	sizes := c.startSizeLookups(ctx, desired, opts)
	seen, err := c.Observe(ctx, desired)
	images := sizes()
	if err != nil {
		return nil, nil, state.State{}, err
	}
	with := *seen // The observation is shared, so change a copy.
	with.Images = images
	seen = &with
	st := c.rec.State()
	opts = c.withIgnoredDrift(opts)
	if desired == nil && !opts.Destroy {
		return planner.Compute(st, seen, seen.At, opts), seen, st, nil
	}
	proposed := planner.Propose(st, c.specOrCurrent(desired), opts)
	if err := planner.SomethingLeft(st, proposed.Desired.Spec); err != nil && !opts.Destroy {
		return nil, nil, proposed, err
	}
	plan := planner.Compute(proposed, seen, seen.At, opts)
	return plan, seen, proposed, nil
}

// withIgnoredDrift excludes from a plan the kinds of drift that the settings ignore. While the drift controller makes
// the backups it excludes those too, so that an unrelated apply doesn't wait for them.
func (c *Controller) withIgnoredDrift(opts planner.Options) planner.Options {
	settings := c.rec.State().Settings
	opts.Leave = append(slices.Clip(opts.Leave), drift.Ignored(settings)...)
	if _, running := c.Standing(); running && drift.PolicyOf(settings, drift.Backup) == state.DriftMend {
		opts.Leave = append(opts.Leave, planner.ReasonBackup)
	}
	return opts
}

// Explain explains one instance of desired, or of the spec in force if desired is nil. It returns nil if neither the
// spec nor the record has the address.
func (c *Controller) Explain(
	ctx context.Context, desired *spec.Spec, address spec.Address,
) (*planner.Explanation, error) {
	seen, err := c.Observe(ctx, desired)
	if err != nil {
		return nil, err
	}
	st := c.rec.State()
	if desired != nil {
		st = planner.Propose(st, desired, planner.Options{})
	}
	return planner.Explain(st, seen, seen.At, planner.Options{Explain: true}, address), nil
}
