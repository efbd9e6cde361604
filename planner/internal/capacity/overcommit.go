package capacity

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// WarnOvercommit warns of the hosts that the plan takes beyond their real memory although no block has a
// ram_allocation_ratio for them. It marks the changes that create or grow a guest there.
func WarnOvercommit(given *input.Given, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft) {
	isOver := func(h *fleet.Host) bool {
		f := future.Hosts[h.Ordinal]
		return f.Limits.MemoryMiB > 0 && f.Used().MemoryMiB > f.Limits.MemoryMiB &&
			!given.Desired.HasRAMRatio(h.Address())
	}
	filled := map[*fleet.Host]bool{}
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped {
			continue
		}
		address, isNew := findGain(given, out, &j.Op)
		h := hosts.Get(address)
		if h == nil || !isOver(h) {
			continue
		}
		if isNew && j.Change != nil {
			j.Change.Overcommits = true
		}
		filled[h] = filled[h] || isNew || h.Recorded == nil ||
			future.Hosts[h.Ordinal].Used().MemoryMiB > h.Recorded.Used.MemoryMiB
	}
	var all []string
	for _, h := range hosts.All {
		if f := future.Hosts[h.Ordinal]; filled[h] {
			all = append(all, fmt.Sprintf("%s (%s of %s)",
				h.Name(), phrase.Bytes(f.Used().MemoryMiB<<20), phrase.Bytes(f.Limits.MemoryMiB<<20)))
		}
	}
	if len(all) == 0 {
		return
	}
	m := plan.Message{Code: plan.CodeOvercommit,
		Summary: "guests get more memory than there is on " + phrase.List(all, 4),
		Detail: []string{"A host that runs out of memory kills a guest. Write ram_allocation_ratio in the scheduler " +
			"block: 1 forbids this, and 1.5 accepts it."}}
	if given.IsTenant() { // Tenants see no host's load.
		m.Summary = "guests get more memory than their hosts have"
		m.Detail = []string{"A host that runs out of memory kills a guest. The fleet's operators can tell more."}
	}
	out.Warn(m)
}

// findGain returns the host on which an operation takes memory, or "". isNew is false if the guest only moves there.
func findGain(given *input.Given, out *draft.Draft, op *state.Operation) (host spec.Address, isNew bool) {
	switch op.Action {
	case state.Create:
		return op.To, op.Size.OrdinaryMiB() > 0
	case state.Migrate:
		return op.To, false
	case state.Resize:
		in, ok := given.State.Instances.Get(string(op.Instance))
		if !ok || op.Size.OrdinaryMiB() <= in.Size.OrdinaryMiB() {
			return "", false
		}
		host = in.Host
		for _, j := range out.JobsOf(op.Instance) { // It may move to where it can grow.
			if j.Op.Action == state.Migrate && !j.Dropped {
				host = j.Op.To
			}
		}
		return host, true
	}
	return "", false
}
