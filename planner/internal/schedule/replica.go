package schedule

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/placement"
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
	for _, h := range []*fleet.Host{inst.Host, pk.hosts.All[to]} {
		if op.Kind == state.Live && h.Inventory().Capabilities["live_commit"] == "false" {
			return nil, "AppArmor on " + h.Name() + " lets no disk be merged under a running guest " +
				"before libvirt 12.1, so only a cold move can use its replica"
		}
	}
	return fleet.NewReplica(inst.Have, inst.Host.Ordinal, to, pk.Carried(inst)), ""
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
