package relocate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// replicaOf returns the replica onto which an instance can move, or nil.
func (r *relocator) replicaOf(inst *fleet.Instance) *placement.Replica {
	c, _ := r.picker.ReplicaFor(inst)
	return c
}

// isOntoReplica reports whether a move makes the instance's replica its disks.
func (r *relocator) isOntoReplica(m *move) bool { return r.replicaOf(m.inst).IsOn(m.to) }

// CompareByReplica orders guests by the size of their replicas, the largest first. The room on a replica's host then
// goes to the guest that saves most by it, and not to one that can go anywhere.
func CompareByReplica(a, b *placement.Replica) int {
	size := func(c *placement.Replica) int64 {
		if c == nil {
			return -1
		}
		return c.Disks.MiB()
	}
	return cmp.Compare(size(b), size(a))
}

// sortByReplica sorts the guests of each draining host; see CompareByReplica.
func (r *relocator) sortByReplica() {
	if r.given.State.Replicas.Len() == 0 {
		return
	}
	for at, leaving := range r.todo.drains {
		r.todo.drains[at] = slices.SortedStableFunc(slices.Values(leaving), func(a, b *fleet.Instance) int {
			return CompareByReplica(r.replicaOf(a), r.replicaOf(b))
		})
	}
}

// forgiveReplica takes the replica's host out of the hosts that failed, if it has failed only once. A second attempt
// costs far less than a copy of all disks.
func (r *relocator) forgiveReplica(inst *fleet.Instance, failed []spec.Address) []spec.Address {
	if c := r.replicaOf(inst); c != nil {
		if at := slices.Index(failed, r.hosts.All[c.To].Address()); at >= 0 {
			return slices.Delete(slices.Clone(failed), at, at+1)
		}
	}
	return failed
}

// explainFullCopy says why a move copies all disks of a guest that has a replica.
func (r *relocator) explainFullCopy(m *move) {
	c, why := r.picker.ReplicaFor(m.inst)
	if c != nil && c.To != m.to {
		why = r.describeRefusal(m.inst, c.To)
	}
	if why != "" {
		WarnOfFullCopy(r.draft, m.inst, why)
	}
}

// WarnOfFullCopy says that a move doesn't use a guest's replica, and why.
func WarnOfFullCopy(out *draft.Draft, inst *fleet.Instance, why string) {
	out.Warn(plan.Message{Code: plan.CodeFullCopy, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("the disks of %s are copied in full: %s", inst.Address(), why)})
}

// describeRefusal says why an instance doesn't go to the host of its replica.
func (r *relocator) describeRefusal(inst *fleet.Instance, at int) string {
	h, q := r.hosts.All[at], r.picker.MoveRequest(inst)
	switch {
	case h.Refusal != "":
		return fmt.Sprintf("%s, which has its replica, %s", h.Name(), h.Refusal)
	case q.Host != "" && q.Host != h.Address():
		return fmt.Sprintf("it is to go to %s, and its replica is on %s", r.given.HostName(q.Host), h.Name())
	case slices.Contains(r.failedHosts(inst), h.Address()):
		return fmt.Sprintf("its last moves to %s, which has its replica, have failed", h.Name())
	}
	why := r.given.Scheduler.Rejection(r.future, q, at)
	switch {
	case why == "":
		return fmt.Sprintf("%s, which has its replica, can't take it in this plan", h.Name())
	case inst.Address().Tenant() != "": // Tenants see no host's load.
		return fmt.Sprintf("%s, which has its replica, can't take it", h.Name())
	}
	return fmt.Sprintf("%s, which has its replica, can't take it (%s)", h.Name(), why)
}
