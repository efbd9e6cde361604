package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// maxDrifts limits the differences in a summary, which is part of every response.
const maxDrifts = 100

// maxOfKind does the same for each kind of what needs attention.
const maxOfKind = 100

// FromStatus reduces a status to a full overview, and takes ownership of it. It drops the times that advance with every
// observation, because they would wake all clients.
func FromStatus(s *wire.Status, st state.State) *wire.Overview {
	out := &wire.Overview{
		Summary: wire.FleetSummary{
			Fleet: s.Fleet, Mode: s.Mode, Revision: s.Revision, AppliedAt: s.AppliedAt, AppliedBy: s.AppliedBy,
			LastEvent: st.LastEvent, Waiting: append([]wire.PendingPlan{}, s.Waiting...), Folder: s.Folder,
			Keeping: s.Keeping, Work: summarizeWork(st),
		},
		Hosts: s.Hosts, Instances: make([]wire.InstanceRow, len(s.Instances)),
	}
	if k := s.Keeping; k != nil {
		out.Summary.Drifts = len(k.Drift)
		k.At, k.Drift = time.Time{}, k.Drift[:min(len(k.Drift), maxDrifts)]
	}
	ofKind := map[string]int{}
	for _, item := range s.Attention {
		ofKind[item.Kind]++
		if ofKind[item.Kind] <= maxOfKind {
			out.Summary.Attention = append(out.Summary.Attention, item)
		}
	}
	out.Summary.AttentionOmitted = len(s.Attention) - len(out.Summary.Attention)
	for i := range out.Hosts {
		if h := &out.Hosts[i]; h.State != "unreachable" {
			h.LastSeen = time.Time{}
		}
	}
	for i := range s.Instances {
		out.Instances[i] = rowOf(&s.Instances[i], st)
	}
	return out
}

func rowOf(in *wire.Instance, st state.State) wire.InstanceRow {
	row := wire.InstanceRow{
		Address: in.Address, Name: in.Name, Host: in.Host, HostName: in.HostName, State: in.State, Wanted: in.Wanted,
		Locked: in.Locked, Note: in.Note, Flavor: in.Flavor, Image: in.Image, VCPUs: in.VCPUs, MemoryMiB: in.MemoryMiB,
		DiskMiB: in.DiskMiB, Addresses: in.Addresses, Metadata: in.Metadata, Outdated: in.Outdated,
		BootName: in.BootName, Replica: in.Replica, RecordedStop: in.RecordedStop,
	}
	if st.OwnedByAPI(spec.Address(in.Address).Tenant()) {
		row.Owner = wire.OwnerAPI
	}
	if in.Adopted { // The names of other domains have a part of the UUID.
		row.Domain = in.Domain
	}
	for _, a := range in.GuestAddresses {
		row.Addresses = appendOnce(row.Addresses, a.IP)
	}
	for _, nic := range in.NICs {
		row.Networks = appendOnce(row.Networks, nic.Network)
	}
	if have, ok := st.Instances.Get(in.Address); ok {
		for _, d := range have.Disks {
			row.Pools = appendOnce(row.Pools, have.PoolOf(d).Dir())
		}
	}
	return row
}

func appendOnce(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// summarizeWork counts the operations of each request that has unfinished ones.
func summarizeWork(st state.State) []wire.Work {
	open, owners := map[string]*wire.Work{}, map[string]string{}
	for _, o := range st.Operations.All() {
		if !o.Phase.Final() && open[o.Request] == nil {
			open[o.Request] = &wire.Work{Request: o.Request, Reason: wire.Reason(o.Reason), Approved: o.Approved}
			owners[o.Request] = o.Owner()
		}
	}
	out := []wire.Work{}
	if len(open) == 0 {
		return out
	}
	for _, o := range st.Operations.All() {
		if w := open[o.Request]; w != nil {
			countPhase(w, o.Phase)
		}
	}
	for e := range st.EventsAfter(0) {
		w := open[e.Request]
		if w != nil && e.Kind == "revision" && (e.Tenant == "" || e.Tenant == owners[e.Request]) {
			w.By = e.By
		}
	}
	for _, w := range open {
		out = append(out, *w)
	}
	slices.SortFunc(out, func(a, b wire.Work) int {
		return cmp.Or(a.Approved.Compare(b.Approved), cmp.Compare(a.Request, b.Request))
	})
	return out
}

func countPhase(w *wire.Work, phase state.Phase) {
	w.Total++
	switch phase {
	case state.Pending:
		w.Pending++
	case state.Running, state.Revoking:
		w.Running++
	case state.Done:
		w.Done++
	case state.Failed:
		w.Failed++
	}
}
