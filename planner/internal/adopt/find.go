package adopt

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// find returns the one domain that a block names, if it may be adopted. Otherwise it reports why not.
func (a *adopter) find(in *spec.Instance) (guest, bool) {
	all := a.domains[in.Adopt.UUID]
	switch was := a.recorded[in.Adopt.UUID]; {
	case a.holds.Has(in.Address):
	case was != "" && was.Tenant() == in.Address.Tenant():
		a.refuseRecorded(in, was)
	case in.Address.Tenant() != "":
		a.refuse(in, "only the folder with the hosts may adopt their domains")
	case was != "":
		a.refuse(in, fmt.Sprintf("that guest is %s now", was), "It stays in that stack. Remove this block.")
	case len(all) == 0:
		a.refuseMissing(in)
	case len(all) > 1:
		var hosts []string
		for _, g := range all {
			hosts = append(hosts, g.host.Name())
		}
		a.refuse(in, "its UUID is defined on "+phrase.List(hosts, 4),
			"Pacemaker and the like start such a guest wherever they see fit. Remove it from that tool, and",
			"undefine it (`virsh undefine --keep-nvram`) on every host but the one that has it.")
	default:
		g := all[0]
		g.block = in
		return g, !a.holds.Has(g.host.Address()) && !a.refuseDomain(g)
	}
	return guest{}, false
}

// refuseRecorded blocks the plan: the guest's former block may be gone, and the plan would then terminate it.
func (a *adopter) refuseRecorded(in *spec.Instance, was spec.Address) {
	a.draft.Fail(plan.Message{Code: plan.CodeNotAdopted, Address: in.Address, Source: in.Source, Blocks: true,
		Summary: fmt.Sprintf("%s can't be adopted: that guest is %s already", in.Address, was),
		Detail: []string{
			"If its block has another name now, say so:", "", "moved {", "  from = " + string(was),
			"  to   = " + string(in.Address), "}",
		}})
}

func (a *adopter) refuseMissing(in *spec.Instance) {
	detail := []string{"No new guest is made in its place. Mend the uuid, or remove the block. " +
		"`novaplan adopt -all -dry-run` prints the uuid of each guest that has no block."}
	if a.given.State.Mode == state.Sim {
		detail = []string{"Simulated hosts have none of the real hosts' guests. `novaplan plan` changes nothing either."}
	}
	if trash, ok := a.given.State.Trash.Get(in.Adopt.UUID); ok && trash.Was != nil {
		detail = []string{fmt.Sprintf("It was terminated. %s brings it back until %s.",
			advise.Command("undelete %s", trash.Instance), phrase.Time(trash.Expires))}
	}
	if unseen := a.unseenHosts(); len(unseen) > 0 {
		detail = append(detail, "Not looked at: "+phrase.List(unseen, 4)+".")
	}
	a.refuse(in, "no host has a domain with the UUID "+in.Adopt.UUID, detail...)
}

// refuseDomain reports a domain that is another's, or isn't in a state to be adopted.
func (a *adopter) refuseDomain(g guest) bool {
	d, in := g.domain, g.block
	where := fmt.Sprintf("domain %s on %s", d.Name, g.host.Name())
	switch owner := g.host.Observed.Inventory.Owner; {
	case d.Cluster != "" && d.Cluster == a.given.State.ClusterID: // The survey has reported it.
	case d.Cluster != "":
		a.refuse(in, fmt.Sprintf("%s belongs to cluster %s", where, d.Cluster),
			"If this folder is a fresh copy, use the controller that owns it (NOVAPLAN_ADDR), or `novaplan takeover`.")
	case owner != "" && owner != a.given.State.ClusterID:
		a.refuse(in, fmt.Sprintf("%s is claimed by cluster %s", g.host.Name(), owner))
	case g.host.Spec == nil || g.host.Mode() == spec.ModeFenced:
		a.refuse(in, where+" is on a host that is fenced or has left the spec")
	case !d.Persistent:
		a.refuse(in, where+" is transient: it is gone when it stops",
			fmt.Sprintf("`virsh dumpxml --security-info %s | virsh define /dev/stdin` makes it persistent.", d.UUID))
	case d.Migrating || d.Held || d.Power == observed.PowerIncoming:
		a.refuse(in, where+" is being migrated, or is busy otherwise", "Plan again when that has ended.")
	case g.seen == nil:
		a.refuse(in, where+" wasn't inspected", "Plan again.")
	case g.seen.Error != "":
		a.refuse(in, where+" can't be inspected: "+g.seen.Error)
	default:
		at := slices.IndexFunc(g.seen.Managers, func(m observed.Manager) bool {
			return m.Forbids && (m.Name != spec.Nova || !g.host.Spec.NovaComputeOff)
		})
		if at < 0 {
			return false
		}
		a.refuse(in, where+" is managed by "+g.seen.Managers[at].Name, g.seen.Managers[at].Advice)
	}
	return true
}

// refuseDisks reports a guest that has a disk which is missing, or which another domain may write to as well.
func (a *adopter) refuseDisks(g guest, b *state.Instance) bool {
	for _, d := range b.Disks {
		if d.Borrowed {
			continue
		}
		if slices.Contains(g.seen.Missing, d.Path) {
			a.refuse(g.block, fmt.Sprintf("%s has no file %s", g.host.Name(), d.Path),
				"Mount its storage, or take the disk out of the domain.")
			return true
		}
		if s := a.given.State.SnapshotNeeding(g.host.Address(), d.Path); s != nil {
			a.refuse(g.block, fmt.Sprintf("its disk %s is a file of %s", d.Path, s.Address),
				"The guest's writes spoil that snapshot. First run "+advise.Command("snapshot delete %s", s.Address.Local())+".")
			return true
		}
		for _, other := range a.writers[d.Path] {
			if other.domain != g.domain && (other.host == g.host || b.PoolOf(d).Shared) {
				a.refuse(g.block, fmt.Sprintf("domain %s on %s has its disk %s too",
					other.domain.Name, other.host.Name(), d.Path),
					"Moving or terminating one would take the disk from the other. Detach it from one of them.")
				return true
			}
		}
	}
	return false
}
