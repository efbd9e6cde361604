package reconcile

import (
	"cmp"
	"context"
	"path"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/internal/connections"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// Observe reads the hosts of the applied spec and of desired, which may be nil. It changes nothing on them, and fails
// only if ctx ends. A tenant's spec adds no hosts or pools, whatever it claims to have.
func (c *Controller) Observe(ctx context.Context, desired *spec.Spec) (*observed.Fleet, error) {
	return c.observeFor(ctx, forPlan, desired)
}

// purpose says what an observation is for. That decides how fresh its facts are, and how long it waits for a host.
type purpose int

const (
	forPlan purpose = iota
	// forFollowUp follows a plan in the same command, or serves only the trash. It reads claims, domains and pools
	// again, but trusts what the last followUpAge has shown of the hosts' hardware and networks.
	forFollowUp
	forGlance  // doesn't wait for a host that has just fallen silent
	forRetry   // waits for a host that a user may have just mended
	forClients // reads no host for a server that is on none yet
)

const followUpAge = time.Minute

// observeFor is Observe for a given purpose. If it is about some guests and hosts, the result may have other hosts from
// an earlier observation, or lack them; see observed.Fleet.Fresh.
func (c *Controller) observeFor(
	ctx context.Context, why purpose, desired *spec.Spec, about ...spec.Address,
) (*observed.Fleet, error) {
	defer c.hosts.Hold()()
	record := c.rec.State()
	hostStack := ifOfTenant(desired, "")
	st := record.HostsAs(hostStack)
	renamed := st.Desired != record.Desired // The hosts have other addresses than in the record.
	all := c.hostsToObserve(st, hostStack)
	needed := record.HostsAmong(about)
	isNarrow := (len(needed) > 0 || why == forClients) && !renamed
	var watched *observed.Fleet
	relevant := record
	if isNarrow {
		if watched = c.findWatched(all); watched != nil && desired == nil && record.Desired != nil {
			relevant = record.Excerpt(about)
		}
	}
	folders := c.checkBackupFolders(ctx, relevant, desired, needed...)
	c.simulateNetworks(desired)
	request := c.newObserveRequest(st, hostStack)
	request.Hosts, request.CPUs = all, observe.RecordedCPUs(relevant, desired)
	request.Topology = observe.NeedsTopology(relevant, desired) || watched != nil && hasTopology(record, needed)
	request.Reliances = observe.ReliancesOf(relevant, desired)
	if why == forFollowUp {
		request.FactsAge = followUpAge
	}
	request.Impatient, request.Patient = why == forGlance, why == forRetry
	request.Disks, request.Copies = observe.RecordedDisks(st), observe.RecordedCopies(st)
	if isNarrow {
		c.narrowRequest(&request, record, watched, about)
	}
	seen, err := request.Observe(connections.WithProposedLogins(ctx, hostStack), time.Now().UTC())
	if err != nil {
		return nil, err
	}
	seen.BackupFolders = folders
	if why != forFollowUp && !renamed { // Housekeeping looks by itself.
		c.markers.NoteStrays(ctx, seen)
	}
	c.noteAnswers(seen)
	if len(seen.Hosts) < len(all) {
		return c.completeObservation(seen, watched, request.Hosts), nil
	}
	isHasty := false
	for address, h := range seen.Hosts {
		if last := request.Last; !h.Reachable && request.Impatient && last != nil && last.Hosts[address] != nil {
			isHasty = isHasty || last.Hosts[address].Reachable
		}
	}
	if !renamed && !isHasty {
		c.mu.Lock()
		c.seen = seen
		c.mu.Unlock()
	}
	return seen, nil
}

// Glance is Observe for a status, which doesn't wait for a host that has just fallen silent. That host may only be
// slow, so nothing may be decided from the result. Only a controller that watches the hosts finds that out later, so
// any other waits as for a plan. If guests or hosts are named, the status needs only those.
func (c *Controller) Glance(ctx context.Context, desired *spec.Spec, about ...spec.Address) (*observed.Fleet, error) {
	if _, watches := c.DriftStatus(); !watches {
		return c.observeFor(ctx, forPlan, desired, about...)
	}
	return c.observeFor(ctx, forGlance, desired, about...)
}

// noteAnswers notes which hosts have answered. One without our claim may have been reinstalled, and so have lost the
// pools and Ceph keys that this process gave it.
func (c *Controller) noteAnswers(seen *observed.Fleet) {
	unclaimed := map[spec.Address]bool{}
	for address, h := range seen.Hosts {
		if h.Reachable {
			c.hosts.MarkSeen(address, seen.At)
		}
		if h.Reachable && !h.Claimed {
			unclaimed[address] = true
		}
	}
	if len(unclaimed) > 0 {
		c.env.ForgetPools(unclaimed)
	}
}

// observeBriefly observes some hosts without their pools and CPUs. It skips unknown addresses.
func (c *Controller) observeBriefly(ctx context.Context, addresses []spec.Address) (observe.Partial, error) {
	defer c.hosts.Hold()()
	request := c.newRequestInForce(c.rec.State())
	request.Brief = true
	for _, a := range addresses {
		if h, err := c.hosts.FindBlock(a); err == nil {
			request.Hosts = append(request.Hosts, h)
		}
	}
	seen, err := request.Observe(ctx, time.Now().UTC())
	return observe.Partial{Observed: seen, Brief: true}, err
}

// newRequestInForce returns a request for an observation under the applied spec. The caller adds the hosts.
func (c *Controller) newRequestInForce(st state.State) observe.Observer {
	request := c.newObserveRequest(st, nil)
	request.Topology, request.Reliances = observe.NeedsTopology(st, nil), observe.ReliancesOf(st, nil)
	return request
}

// newObserveRequest returns a request for an observation. The caller adds the hosts, and what their guests need.
func (c *Controller) newObserveRequest(st state.State, desired *spec.Spec) observe.Observer {
	c.simulateNetworks(desired)
	return observe.Observer{
		Pools: c.poolsToObserve(st, desired), Revision: st.Revision, Cluster: st.ClusterID,
		Open: c.hosts.Connect, LastSeen: c.hosts.LastSeen, Adoptions: observe.AdoptionsOf(st, desired),
		Promised: func(p state.Pool) int64 { return c.rec.State().PoolUsed("", p) },
		Recorded: func(a spec.Address) *state.Inventory {
			if h, ok := st.Hosts.Get(string(a)); ok {
				return &h.Inventory
			}
			return nil
		},
		Parallel: c.opts.ParallelHosts, Last: c.LastObservation(), ModeOf: st.ModeOf,
		Ceph: &c.cephMeter, MeasureCeph: c.measureCephPool, Specs: []*spec.Spec{st.Whole(), desired},
		Judge: c.hosts.Guard.Survey(st, cmp.Or(desired, st.Whole())),
	}
}

// LastObservation returns the last observation of the hosts without contacting them, or nil if there was none. The
// caller must not modify it.
func (c *Controller) LastObservation() *observed.Fleet {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

// mergeObserved merges observations of some hosts into the last observation.
func (c *Controller) mergeObserved(parts ...observe.Partial) {
	for i := range parts {
		c.noteAnswers(parts[i].Observed)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = observe.Merge(c.seen, parts...)
}

// hostsToObserve returns the hosts of desired, those of the applied spec, and recorded hosts that left the spec,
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
		if h, err := c.hosts.FindBlock(spec.Address(address)); err == nil {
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
	needsFilePool := slices.ContainsFunc(all, func(p spec.Pool) bool { return !p.Traits().Files })
	if wanted := c.specOrCurrent(desired); len(wanted.Pools) == 0 || needsFilePool || hasDefaultPool(st) {
		all = append(all, spec.Pool{Name: "default", Type: spec.PoolDir, Path: state.DefaultPool})
	}
	for _, p := range st.PoolsInUse() {
		all = append(all, spec.Pool{
			Name: path.Base(p.Path), Type: spec.PoolTypeAt(p.Path), Path: p.Path, Shared: p.Shared,
		})
	}
	var pools []spec.Pool
	known := map[string]bool{}
	for _, p := range all {
		p.Path = st.PoolPath(p.Path)
		if !known[p.Path] {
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

// measureCephPool is an observe.MeasureFunc. It uses the controller's own access to Ceph, which simulations lack.
func (c *Controller) measureCephPool(ctx context.Context, pool string) (observed.Space, error) {
	ceph, ok := c.opts.Blocklist.(interface {
		MeasurePool(context.Context, hypervisor.CephLogin, string) (observed.Space, error)
	})
	if !ok {
		return observed.Space{}, hypervisor.ErrUnsupported
	}
	login, err := c.hosts.FindCephLogin(ctx, pool)
	if err != nil {
		return observed.Space{}, err
	}
	return ceph.MeasurePool(ctx, login, pool)
}
