package status

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// describeReplica returns nil for a guest that has no replica and wants none. want may be nil.
func (v *fleetView) describeReplica(want *spec.Instance, have *state.Instance) *wire.Replica {
	r := v.st.ReplicaOf(have)
	if r == nil && (want == nil || want.Replica == nil) {
		return nil
	}
	out := &wire.Replica{}
	if want != nil && want.Replica != nil {
		out.IntervalSeconds = int64(want.Replica.Interval.Seconds())
		out.MaxAgeSeconds = int64(want.Replica.MaxAge.Seconds())
	}
	if r == nil {
		return out
	}
	out.Host, out.HostName = string(r.Host), v.hostName(r.Host)
	if c, doubt := v.st.StartableReplica(have); c != nil && doubt != "" {
		out.Doubt = doubt
	} else if c != nil {
		out.At, out.Compared = c.At, c.ComparedAt()
		if c.Host != r.Host {
			out.Host, out.HostName, out.MovingTo = string(c.Host), v.hostName(c.Host), out.HostName
		}
	}
	round := v.opts.Rounds[have.UUID]
	out.Error, out.Waits = spec.WithoutLogins(round.Error), round.Waits
	out.CompareError = spec.WithoutLogins(round.CompareError)
	if !round.Began.IsZero() && round.Full { // Other rounds are short, and their progress would wake every client.
		out.FullCopy = &wire.ReplicaProgress{Step: round.Activity, Done: round.Done, Total: round.Total}
	}
	return out
}

// replicaMiB returns the room that the replicas on a host take.
func (v *fleetView) replicaMiB(host spec.Address) (mib int64) {
	st := v.st.Unabridged()
	for _, r := range st.Replicas.All() {
		if r.Host != host {
			continue
		}
		if in, ok := st.Instances.Get(string(r.Instance)); ok {
			for _, room := range in.ReplicaRoom() {
				mib += room.MiB
			}
		}
	}
	return mib
}
