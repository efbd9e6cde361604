package snapshot

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// chooseOverlays decides which disks go on in an overlay, while the operation's snapshot keeps their files. It returns
// why the guest's other qcow2 files are copied, or "".
func chooseOverlays(given *input.Given, op *state.Operation) (why string) {
	s, st := op.Snapshot, given.State
	if op.Kind != state.OfDisks || s.Temporary || st.IsOfClient(s) || !st.KeepsBases() {
		return ""
	}
	in, _ := st.Instances.Get(string(op.Instance))
	if op.Volume != nil {
		if in, _ = st.Instances.Get(string(op.Volume.Instance)); in == nil {
			in = op.Volume.AsInstance()
		}
	}
	switch {
	case in == nil:
		return ""
	case op.Volume != nil && op.Volume.Instance == "" && st.MayBeAttachedLate(op.Volume, given.Now):
		return "a host may yet carry out an attachment that it hasn't answered"
	case st.MayBeDefinedLate(in, given.Now):
		return "for an hour, its host may yet carry out a change that it hasn't answered"
	case in.Lacks(state.CanChangePool) != nil:
		return in.Lacks(state.CanChangePool).Why
	case !in.TakesOverlays():
		return "its resize is unconfirmed, or it is rescued"
	case isSuspended(given, in):
		return "it is suspended"
	}
	var names []string
	for _, d := range in.BackedUpDisks() {
		switch {
		case op.Volume != nil && d.Volume.UUID != op.Volume.UUID, !s.Takes(d.Name), !d.TakesOverlay(in.PoolOf(d.Disk)):
		case len(given.BasesOf(in.Hosted(d.Disk))) >= state.MaxBases:
			why = fmt.Sprintf("a disk can stand on only %d snapshots, deleted ones included", state.MaxBases)
		default:
			names = append(names, d.Name)
		}
	}
	s.Overlaid = strings.Join(names, ",")
	return why
}

func isSuspended(given *input.Given, in *state.Instance) bool {
	for _, d := range cmp.Or(given.Observed.Hosts[in.Host], &observed.Host{}).Domains {
		if d.UUID == in.UUID {
			return d.Power == observed.PowerSaved
		}
	}
	return false
}

// CopyForDownload plans the temporary copies through which bases are downloaded.
func CopyForDownload(given *input.Given, out *draft.Draft, ask *plan.Ask) {
	source, ok := given.State.Snapshots.Get(string(ask.Instance))
	var part state.SnapshotPart
	if ok {
		part, _ = source.Part(ask.Disk)
	}
	host := spec.Address("")
	for i := range given.Spec.Hosts {
		a := given.Spec.Hosts[i].Address
		if seen := given.Observed.Hosts[a]; part.IsBase() && seen != nil && seen.Reachable &&
			(a == source.Host || part.Pool.Shared && host == "") && given.State.HostMode(a) != spec.ModeFenced {
			host = a
		}
	}
	if host == "" {
		out.Fail(plan.Message{Code: plan.CodeMissing, Address: ask.Instance, Blocks: true,
			Summary: fmt.Sprintf("%s is gone, or no host that has it answers", ask.Instance)})
		return
	}
	s := &state.DiskSnapshot{
		Address: spec.NewAddress("snapshot", ask.Name).In(ask.Instance.Tenant()), Temporary: true, Download: ask.Disk,
	}
	// The copy's jobs have a UUID of their own, so that they end none of the guest's.
	v := &state.Volume{
		Address: source.Address, UUID: state.InstanceUUID(given.ClusterID(), s.Address, 0), Host: host, Pool: part.Pool,
		Path: part.Disk.Path, Format: part.Disk.Format, Bytes: part.Disk.Bytes,
	}
	op := state.Operation{
		Action: state.SnapshotOrBackup, Kind: state.OfDisks, From: host, Volume: v, Snapshot: s,
		Backup: &state.BackupJob{Snapshot: source, Disk: ask.Disk}, Reason: draft.AskReason(ask),
	}
	out.Add(&draft.Job{From: -1, To: -1, Op: op}, &plan.Change{
		Address: s.Address, Name: s.Address.Short(), Action: plan.ActSnapshotOrBackup, From: host, Reason: op.Reason,
		Details: []string{"a temporary copy of " + string(source.Address)},
	})
}
