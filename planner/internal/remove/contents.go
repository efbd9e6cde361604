package remove

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/spec"
)

// contents is everything of ours on a host that left the spec.
type contents struct {
	staying      []string       // instances and volumes that this plan does not remove
	images       []string       // wanted snapshots and shelved instances that no remaining host can reach
	replicas     []string       // instances that stay, and whose replicas have files there
	terminations []*draft.Job   // of its instances
	trashed      []spec.Address // owners of the present and future trash that no remaining host can delete
}

// listContents returns the contents of each host that left the spec. It reads each table of the record once, because a
// destroy removes all hosts.
func listContents(
	given *input.Given, hosts *fleet.Hosts, volumes *volume.Ledger, out *draft.Draft,
) map[spec.Address]*contents {
	byHost := map[spec.Address]*contents{}
	for _, h := range hosts.All {
		if h.Spec == nil {
			byHost[h.Address()] = listInstances(given, out, h)
		}
	}
	addTrash := func(host spec.Address, pool state.Pool, owner spec.Address) {
		if c := byHost[host]; c != nil && needsThisHost(given, pool) {
			c.trashed = append(c.trashed, owner)
		}
	}
	addImage := func(host spec.Address, pool state.Pool, owner spec.Address) {
		if c := byHost[host]; c != nil && needsThisHost(given, pool) {
			c.images = append(c.images, string(owner))
		}
	}
	for _, t := range given.State.Trash.All() {
		addTrash(t.Host, t.Pool, t.Instance)
	}
	for _, v := range given.State.Volumes.All() {
		if c := byHost[v.Host]; c != nil && !v.Pool.Shared && given.Index.Volumes[v.Address] != nil &&
			!hasMovedAway(given.State, v.Instance) {
			c.staying = append(c.staying, string(v.Address))
			continue
		}
		addTrash(v.Host, v.Pool, v.Address)
		if h := volumes.AccessHost(v); h != nil && v.Pool.Shared { // It is deleted through that host.
			addTrash(h.Address(), v.Pool, v.Address)
		}
	}
	for _, s := range given.State.Snapshots.All() {
		if snapshot.IsWanted(given, s) {
			addImage(s.Host, s.Pool, s.Address)
		} else {
			addTrash(s.Host, s.Pool, s.Address)
		}
	}
	for op := range given.State.Open() {
		if op.Action == state.MoveSnapshot && op.Phase != state.Pending && op.To != op.From {
			addImage(op.To, state.Pool{}, op.Subject())
		}
	}
	listCopies(given, hosts, addImage, addTrash)
	listReplicas(given, out, byHost)
	return byHost
}

// listCopies adds the images of shelved instances and the disks of kept sources. Images count as trash if a host that
// stays has them too, and go there once those are verified.
func listCopies(
	given *input.Given, hosts *fleet.Hosts, addImage, addTrash func(spec.Address, state.Pool, spec.Address),
) {
	for _, s := range given.State.Shelved.All() {
		add, a := addImage, s.Instance.Address
		if given.Index.Instances[a] == nil || slices.ContainsFunc(s.Sets(), func(set state.ImageSet) bool {
			return given.Index.Hosts[set.Host] != nil && !hosts.Get(set.Host).IsOutOfReach()
		}) {
			add = addTrash
		}
		for _, set := range s.Sets() {
			if len(set.Images) > 0 {
				add(set.Host, s.Pool, a)
			}
		}
	}
	for _, in := range given.State.Instances.All() {
		if source := in.KeptSource(); source != nil && len(source.Disks) > 0 {
			addTrash(source.Host, in.Pool, in.Address)
		}
	}
}

// listInstances returns the contents of a host with only its instances filled in.
func listInstances(given *input.Given, out *draft.Draft, h *fleet.Host) *contents {
	c := &contents{}
	for _, in := range given.InstancesOn(h.Address()) {
		j := out.Terminations[in.Address]
		if j == nil && hasMovedAway(given.State, in.Address) {
			c.trashed = append(c.trashed, in.Address)
			continue
		}
		if j == nil {
			c.staying = append(c.staying, string(in.Address))
			continue
		}
		c.terminations = append(c.terminations, j)
		if needsThisHost(given, in.Pool) && len(in.Disks) > 0 {
			c.trashed = append(c.trashed, in.Address)
		}
	}
	return c
}

// needsThisHost reports whether no host that stays in the spec can delete files in this pool of a leaving host.
func needsThisHost(given *input.Given, p state.Pool) bool {
	return !p.Shared || len(given.Spec.Hosts) == 0
}

// hasMovedAway reports whether an instance's open migration is past its final step, and so ends without its source.
func hasMovedAway(st state.State, instance spec.Address) bool {
	in, ok := st.Instances.Get(string(instance))
	op := st.Busy(instance)
	return ok && in.Phase != state.Frozen && op != nil && op.Action == state.Migrate &&
		slices.Contains(op.Steps, state.StepMoved)
}
