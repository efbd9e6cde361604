package schedule

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// ReplicaFor returns the replica onto which an instance can move, or nil. If it has a replica that a move can't use,
// why says so in a clause.
func (pk *Picker) ReplicaFor(inst *fleet.Instance) (_ *placement.Replica, why string) {
	st := pk.given.State
	if inst.FailsOver() {
		return fleet.NewReplica(inst.Have, inst.Host.Ordinal, pk.hosts.Ordinal(inst.Restore.Replica.Host),
			pk.Carried(inst)), ""
	}
	if st.Replicas.Len() == 0 || inst.Host == nil || inst.IsLostWithHost() || inst.Want == nil ||
		inst.Want.Replica == nil {
		return nil, ""
	}
	r := st.ReplicaOf(inst.Have)
	if r == nil || r.Host == inst.Have.Host {
		return nil, ""
	}
	op := state.Operation{Action: state.Migrate, Kind: moveKind(inst), From: inst.Have.Host, To: r.Host}
	op.KeepsSource = op.Kind == state.Cold && inst.MoveAsk != nil && inst.Want.KeepsOld()
	to := pk.hosts.Ordinal(r.Host)
	switch c, unusable := st.UsableReplica(inst.Have); {
	case c == nil:
		return nil, unusable
	case c.Host != r.Host || to < 0:
		return nil, "its replica is moving to " + pk.given.HostName(r.Host)
	}
	if why := inst.Have.WhyNotOntoReplica(&op); why != "" {
		return nil, why
	}
	for _, host := range []spec.Address{r.Host, inst.Have.Host} { // The source needs it if the migration fails.
		if op.Kind == state.Live && pk.lacksRoomToRewrite(inst.Have, host) {
			return nil, "under AppArmor, " + pk.given.HostName(host) + " needs room for a second copy of a disk, " +
				"so only a cold move can use its replica"
		}
	}
	return fleet.NewReplica(inst.Have, inst.Host.Ordinal, to, pk.Carried(inst)), ""
}

// lacksRoomToRewrite reports whether a host would run short of room while it rewrites a guest's disks. A tenth of each
// pool is to stay free.
func (pk *Picker) lacksRoomToRewrite(in *state.Instance, host spec.Address) bool {
	st, seen := pk.given.State, pk.given.Observed
	h := seen.Hosts[host]
	if h == nil || !estimate.RewritesReplicas(h.Inventory) {
		return false
	}
	for _, d := range in.ReplicatedDisks() {
		room := seen.SpaceOf(h, in.PoolOf(d.Disk).Path)
		room.FreeMiB -= estimate.Held(st, seen, in, d.Disk) >> 20
		if room.SizeMiB > 0 && room.IsFilling() {
			return true
		}
	}
	return false
}

// moveKind returns whether an instance would move live or cold.
func moveKind(inst *fleet.Instance) state.Kind {
	if d := inst.Domain; d != nil && d.Power.Active() && (inst.MoveAsk == nil || !inst.MoveAsk.Cold) {
		return state.Live
	}
	return state.Cold
}

// DescribeFailover says why the host of its replica doesn't take the request of a failover.
func (pk *Picker) DescribeFailover(q *placement.Request) string {
	alone, at := *q, pk.future.Find(q.Host)
	alone.Tried = nil
	text := "can come back only on " + pk.given.HostName(q.Host) + ", which has its replica"
	refusal, why := pk.future.Hosts[at].Refusal, pk.given.Scheduler.Rejection(pk.future, &alone, at)
	switch {
	case q.Instance.Tenant() != "" || refusal == "" && why == "": // A tenant sees neither a host's load nor its troubles.
		return text + " but can't take it"
	case refusal != "":
		return text + " but " + refusal
	}
	return text + " (" + why + ")"
}
