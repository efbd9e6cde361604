package input

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Given is the input of one planning run. It is read-only, and not safe for concurrent use.
type Given struct {
	State       state.State
	Desired     *state.Desired  // never nil; its Base is set if the spec is a proposal
	Spec        *spec.Spec      // Desired.Spec
	Index       *spec.Index     // Desired.Index; unlike Spec, it has the state that a recorded stop wants
	Observed    *observed.Fleet // never nil
	Now         time.Time
	Options     plan.Options
	Scheduler   *placement.Scheduler // the filters and weighers that the spec selects
	SharedPools map[string]bool      // whether the spec calls a pool shared, by path

	// IgnoresOtherDisks marks a trial run, whose plan is never carried out; see survey.Locator.FreezeOtherDisks.
	IgnoresOtherDisks bool
	// Searches marks the second run of a plan in which placing one by one has left an instance without a host.
	Searches bool
	// ShrinksFirst marks the third run, in which guests that get a smaller size do so before anything is placed.
	ShrinksFirst bool
	// Withheld has the subjects of the jobs that an earlier run found to do half a handover of an address or volume,
	// each with its error. Such an instance is not created, terminated or rewired, and such a volume is not detached.
	Withheld map[spec.Address]plan.Message
	// Overruled has the tenants' guests that a drain moves against their blocks, each with the overruled constraint.
	Overruled map[spec.Address]string

	explained spec.Address // the instance whose placement is explained in full, if any
	cache     cache
}

// cache holds lookup tables derived from the input. Each is built on first use, because most plans need few of them.
type cache struct {
	residents     map[spec.Address][]*state.Instance // by host
	lastLives     map[spec.Address]*state.Trash
	formerSpecs   map[uint64]*spec.Index                 // by revision
	replacedRoots map[string][]*state.Trash              // by instance UUID
	snapshots     map[spec.Address][]*state.DiskSnapshot // by instance
	bases         map[string][]state.Base                // see BasesOf
	failures      map[attempt]Failure
	baseAddresses map[spec.Address]spec.Address // of keypairs and images, by their address in the proposal
	baseNetworks  map[spec.Address]spec.Address // likewise, of networks
	rules         map[string][]string           // by the list of security groups
	imageContents map[spec.Address]string
	defaultPool   spec.Address
	snapshotNames map[string][]string              // instances, by the snapshot name that is requested for them
	heads         map[string]uint64                // see state.State.Heads
	halts         map[spec.Address]*state.Instance // by update scope
	rehashed      map[[2]state.Fingerprint]bool

	lostFleet *lostFleet
	about     map[spec.Address]bool // Options.About

	targets, excluded refs.Selection
	aliases           map[spec.Address][]spec.Address // the addresses that the proposal's moved blocks replace
}

// New returns the input of a planning run. obs may be nil.
func New(st state.State, obs *observed.Fleet, now time.Time, o plan.Options) *Given {
	desired := st.Wanted()
	if desired == nil {
		desired = state.NewDesired(&spec.Spec{})
		st.Desired = desired
	}
	if obs == nil {
		obs = &observed.Fleet{}
	}
	st, _ = Refresh(st, obs)
	if desired.Proposal != nil {
		o.Tenant = desired.Proposal.Tenant
	}
	g := &Given{
		State: st, Desired: desired, Spec: desired.Spec, Index: desired.Index, Observed: obs, Now: now,
		Options:   withVolumeRestores(st, o.Within(o.Tenant)),
		Scheduler: placement.NewAnswered(desired.Spec.Scheduler, o.Answers), SharedPools: sharedPools(desired.Spec),
		cache: cache{rules: map[string][]string{}, about: map[spec.Address]bool{}},
	}
	for _, a := range o.About {
		g.cache.about[a] = true
	}
	g.applyRecordedStops()
	return g
}

// Explaining returns a copy of the input that asks for the placement of one instance to be explained in full.
func (g *Given) Explaining(a spec.Address) *Given {
	with := *g
	with.explained = a
	return &with
}

func sharedPools(s *spec.Spec) map[string]bool {
	shared := map[string]bool{}
	for i := range s.Pools {
		shared[s.Pools[i].Path] = s.Pools[i].Shared
	}
	return shared
}

// Explains reports whether the placement of an instance is to be explained host by host.
func (g *Given) Explains(a spec.Address) bool { return g.Options.Explain || a == g.explained }

// MakesRoom reports whether the plan may move other guests aside.
func (g *Given) MakesRoom() bool { return g.Options.MakeRoom || g.Spec.Scheduler.MakeRoom }

// Leaves reports whether the options leave out the changes with this reason code.
func (g *Given) Leaves(code string) bool { return slices.Contains(g.Options.Leave, code) }

// AskFor returns the one-off command for an instance, or nil.
func (g *Given) AskFor(a spec.Address) *plan.Ask {
	for i := range g.Options.Asks {
		if ask := &g.Options.Asks[i]; ask.Instance == a ||
			ask.Instance.Covers(a) && ask.Instance == a.Block() { // Block is too slow for each guest of a fleet.
			return ask
		}
	}
	return nil
}

// SnapshotSources lists the instances for which a one-off command requests a snapshot of that name.
func (g *Given) SnapshotSources(name string) []string {
	if g.cache.snapshotNames == nil {
		g.cache.snapshotNames = map[string][]string{}
		for _, in := range g.State.Instances.All() {
			if ask := g.AskFor(in.Address); ask != nil && ask.Action == plan.AskSnapshot {
				g.cache.snapshotNames[ask.Name] = append(g.cache.snapshotNames[ask.Name], string(in.Address))
			}
		}
	}
	return g.cache.snapshotNames[name]
}

// noCluster stands in for the cluster ID in a plan that is made before the record exists.
const noCluster = "00000000-0000-0000-0000-000000000000"

// ClusterID returns the namespace from which UUIDs and MAC addresses are derived.
func (g *Given) ClusterID() string {
	if g.State.ClusterID == "" {
		return noCluster
	}
	return g.State.ClusterID
}

// HostName returns the name by which messages call a host, whether or not it is still in the spec.
func (g *Given) HostName(a spec.Address) string {
	if h := g.Index.Hosts[a]; h != nil && h.Name != "" {
		return h.Name
	}
	if h, ok := g.State.Hosts.Get(string(a)); ok && h.Name != "" {
		return h.Name
	}
	return a.Short()
}

// InstancesOn returns the instances that are recorded on a host, in order of address.
func (g *Given) InstancesOn(host spec.Address) []*state.Instance {
	if g.cache.residents == nil {
		g.cache.residents = map[spec.Address][]*state.Instance{}
		for _, in := range g.State.Instances.All() {
			g.cache.residents[in.Host] = append(g.cache.residents[in.Host], in)
		}
	}
	return g.cache.residents[host]
}
