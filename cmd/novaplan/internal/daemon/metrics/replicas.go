package metrics

import (
	"github.com/novaplan/novaplan/internal/attention"
)

// The metrics of replicas. Only the leader exports them.
var (
	descReplicaAge = gauge("replica_age_seconds", "Age of the data in a replica that its guest could start on.",
		"address", "host")
	descReplicaFailing = gauge("replica_failing", "Whether the last round of a replica failed.", "address", "host")
	descReplicaCopied  = gauge("replica_full_copy_ratio", "How far the present step of a full copy is, from 0 to 1.",
		"address", "host")
)

func collectReplicas(in attention.Input, set setter) {
	st := in.State
	for uuid, r := range st.Replicas.All() {
		guest, ok := st.Instances.Get(string(r.Instance))
		if !ok || guest.UUID != uuid || st.Desired == nil {
			continue
		}
		if c, _ := st.UsableReplica(guest); c != nil && st.Desired.Index.Hosts[c.Host] != nil {
			age := max(0, in.Now.Sub(c.At).Seconds())
			set(descReplicaAge, age, string(r.Instance), st.Desired.Index.Hosts[c.Host].Name)
		}
		host, round := st.Desired.Index.Hosts[r.Host], in.Rounds[uuid]
		if host == nil {
			continue
		}
		set(descReplicaFailing, oneIf(round.Error != ""), string(r.Instance), host.Name)
		if round.Full && !round.Began.IsZero() && round.Total > 0 {
			set(descReplicaCopied, float64(round.Done)/float64(round.Total), string(r.Instance), host.Name)
		}
	}
}
