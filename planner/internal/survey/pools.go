package survey

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// warnIdlePools reports the strays of a host, and its pools that are not ready for use. It skips our own inactive
// pools, because a host never starts those by itself, and those that HoldStalled reports.
func warnIdlePools(out *draft.Draft, h *fleet.Host) {
	for _, a := range h.Observed.Strays {
		out.WarnUnreached(plan.Message{Code: plan.CodeFrozen, Address: a,
			Summary: fmt.Sprintf("%s: %s", a, state.StrayReason),
			Detail:  []string{"The next apply freezes it. " + advise.Resolve(a) + "."}})
	}
	for _, path := range h.Observed.Unlistable {
		out.Warn(plan.Message{
			Code: plan.CodePoolCrowded, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("pool %s of %s has more than the 16,384 files that libvirt can list", path, h.Name()),
			Detail: []string{
				"Instances can be created there, but not evacuated. Volumes, snapshots and deleting trash are refused.",
				"Remove files that aren't novaplan's, or put new instances into another pool.",
			},
		})
	}
	for i := range h.Observed.Idle {
		p := &h.Observed.Idle[i]
		if p.Why == "" && p.IsOwn() || isStalled(p) {
			continue
		}
		m := plan.Message{
			Code: plan.CodePoolIdle, Address: h.Address(), Source: h.Spec.Source,
			Summary: fmt.Sprintf("pool %s of %s %s", p.Path, h.Name(), p.Clause()),
		}
		switch {
		case p.Cure != "":
			m.Detail = []string{"Nothing is put there. To mend it, " + p.Cure}
		case p.Why == "":
			m.Detail = []string{"Its storage is there: it is started when something needs it."}
		default:
			m.Detail = []string{
				"Nothing is put there, so that no disk is written to an empty mount point.",
				"Once the storage is mounted, or if it needs no mount: " + p.Fix(h.Spec.URI),
			}
			if p.Lost {
				m.Detail[1] = "Mount it on the host; nothing else is needed."
			}
		}
		out.Warn(m)
	}
}

func isNetworked(pool string) bool { return spec.PoolTypeAt(pool).Traits().Networked }

func isStalled(p *observed.IdlePool) bool { return p.Hung || p.Why != "" && isNetworked(p.Path) }

// HoldStalled warns once of each fault of a networked pool, and of each pool that hangs, however many hosts have it. In
// a plan that nobody asked for it returns the instances with a disk there, because a start or a backup would only hang
// with the pool. It also warns of full pools.
func HoldStalled(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) (held []spec.Address) {
	warnFullPools(given, hosts, out)
	warnUnidentifiedPools(given, hosts, out)
	var faults []observed.IdlePool
	affected := map[observed.IdlePool][]spec.Address{}
	for _, h := range hosts.All {
		if h.IsOutOfReach() {
			continue
		}
		for _, p := range h.Observed.Idle {
			if !isStalled(&p) {
				continue
			}
			affected[p] = append(affected[p], h.Address())
			if len(affected[p]) == 1 {
				faults = append(faults, p)
			}
			if given.Options.Unasked {
				held = append(held, findUsers(given.State, h.Address(), p.Path)...)
			}
		}
	}
	for _, p := range faults {
		m := plan.Message{
			Code: plan.CodePoolIdle, Address: affected[p][0],
			Summary: fmt.Sprintf("pool %s of %s %s", p.Path, phrase.Addresses(affected[p]), p.Clause()),
			Detail: []string{
				"The hosts answer. Nothing is put into the pool there, and its guests aren't repaired or backed up unasked.",
				"To mend it, " + p.Cure,
			},
		}
		if block := given.Index.Pools[given.PoolAddress(state.Pool{Path: p.Path})]; block != nil {
			m.Source = block.Source
		}
		out.Warn(m)
	}
	return held
}

// findUsers returns the instances of a host that have a disk or a volume in a pool.
func findUsers(st state.State, host spec.Address, pool string) (users []spec.Address) {
	for _, a := range st.Residents(host) {
		in, ok := st.Instances.Get(string(a))
		if ok && in.Host == host &&
			slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return in.PoolOf(d).Dir() == pool }) {
			users = append(users, a)
		}
	}
	return users
}

// warnUnidentifiedPools warns of a shared directory without an identity, if its hosts disagree, or if the guests of a
// fenced host are about to depend on it.
func warnUnidentifiedPools(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	if given.IsTenant() || given.Options.IsWhatIf() {
		return
	}
	for i := range given.Spec.Pools {
		p := &given.Spec.Pools[i]
		id := given.State.IdentityOf(given.Spec, p.Path)
		if !p.Shared || !p.Traits().Files || id.Binds() {
			continue
		}
		m := plan.Message{Code: plan.CodePoolShared, Address: p.Address, Source: p.Source}
		if id != nil {
			m.Summary = fmt.Sprintf("%s has no identity: %s", p.Address, id.DescribeDissent())
			m.Detail = []string{
				"A guest could start on an old copy of its disk.", "To mend it, " + state.AdviseDissent + ".",
			}
			out.Warn(m)
		} else if slices.ContainsFunc(hosts.All, func(h *fleet.Host) bool {
			return h.Mode() == spec.ModeFenced && len(findUsers(given.State, h.Address(), p.Path)) > 0
		}) {
			m.Summary = string(p.Address) + " has no identity yet, so nothing shows that other hosts have it mounted"
			m.Detail = []string{"Where it isn't, a guest could start on an old copy of its disk."}
			out.Warn(m)
		}
	}
}
