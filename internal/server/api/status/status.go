package status

import (
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Options describe the controller that reports a status.
type Options struct {
	// Continuous is set if the controller does due work by itself, without waiting for an apply.
	Continuous bool
	// Narrow selects the revisions, operations and pending plans that Build shows. If it is nil, Build shows all.
	Narrow func(state.State) state.State
	// Backups selects the backups and snapshots to list. If it is nil, nothing is said of backups, not even when the
	// next ones are due or why they would fail.
	Backups *wire.BackupFilter
	// Owns selects the addresses whose backups are listed. If it is nil, all are.
	Owns func(spec.Address) bool
	// Only selects instances and hosts. Their volumes and hosts are listed too. If it is nil, all are listed.
	Only map[spec.Address]bool
	// Rounds holds what is known of the rounds of replicas, by the UUIDs of their guests.
	Rounds map[string]planner.RoundStatus
}

func (o Options) owns(a spec.Address) bool { return o.Owns == nil || o.Owns(a) }

func (o Options) omits(a spec.Address) bool { return o.Only != nil && !o.Only[a] }

// Build joins the record, a spec and an observation into a status.
func Build(st state.State, desired *spec.Spec, seen *observed.Fleet, opts Options) *wire.Status {
	view := newFleetView(st, desired, seen)
	view.opts = opts
	if opts.Narrow != nil {
		st = opts.Narrow(st)
	}
	s := &wire.Status{
		FormatVersion: wire.StatusFormat, Fleet: st.Fleet, Cluster: st.ClusterID, Mode: string(st.Mode),
		Revision: st.Revision,
		Hosts:    []wire.Host{}, Instances: []wire.Instance{}, Pending: []wire.Pending{}, Trash: []wire.Trash{},
	}
	for _, r := range st.Revisions.All() {
		if r.Number == st.Revision {
			s.AppliedAt, s.AppliedBy = r.At, r.By
		}
	}
	s.Instances = view.describeInstances()
	inUse := map[string]bool{} // A guest that was moved by hand isn't on its recorded host.
	for i := range s.Instances {
		inUse[s.Instances[i].Host] = true
	}
	for i := range desired.Hosts {
		if h := &desired.Hosts[i]; !opts.omits(h.Address) || inUse[string(h.Address)] {
			s.Hosts = append(s.Hosts, view.describeHost(h))
		}
	}
	for _, o := range st.Operations.All() {
		if !o.Phase.Final() {
			s.Pending = append(s.Pending, wire.Pending{
				Operation: convert.FromOperation(o), Reason: wire.Reason(o.Reason), Started: o.Started,
				Waits: st.WhyBackupWaits(o),
			})
		}
	}
	for _, p := range st.Plans.All() {
		s.Waiting = append(s.Waiting, convert.FromPendingPlan(p))
	}
	if opts.Backups != nil {
		view.addBackups(s, st)
	}
	for _, v := range st.Volumes.All() {
		if !opts.omits(v.Instance) {
			s.Volumes = append(s.Volumes, view.describeVolume(v))
		}
	}
	view.addTrash(s)
	return s
}

func (v *fleetView) addTrash(s *wire.Status) {
	sources := v.st.TrashAsSnapshots()
	for _, t := range v.st.Trash.All() {
		trash := wire.Trash{Instance: string(t.Instance), Host: string(t.Host), Expires: t.Expires, Disks: []string{}}
		trash.Held = t.IsHeld()
		for _, d := range t.Disks {
			trash.Disks = append(trash.Disks, d.Path)
		}
		if source := sources[t.Name()]; source != nil && source.UUID == t.UUID {
			trash.Source = new(v.describeSnapshot(source))
			delete(sources, t.Name())
		}
		s.Trash = append(s.Trash, trash)
	}
}

func (v *fleetView) describeSnapshot(s *state.DiskSnapshot) wire.DiskSnapshot {
	var names []string
	var mib, used int64
	shared := true
	for _, p := range s.AllParts() {
		shared, used = shared && p.Pool.Shared, used+p.UsedBytes()
		if mib += p.Disk.MiB(); !s.IsImage() {
			names = append(names, p.Of.Name)
		}
	}
	return wire.DiskSnapshot{
		AllDisks: s.AllDisks, Volume: string(s.Volume), Disks: strings.Join(names, ","), Shared: shared,
		Address: string(s.Address), Instance: string(s.Instance), Host: string(s.Host), Path: s.Disk.Path,
		DiskMiB: mib, At: s.At, How: describeConsistency(s.Still, s.Running),
		Kept: v.desired.Index.Images[s.Address] != nil, Backup: s.ScheduledFor != "", Rotated: v.st.Rotates(s),
		Contents: describeContents(v.st, s), Message: s.Message, UsedBytes: used, Fewer: s.Only != "",
		LeftBehind: v.st.IsLeftBehind(s),
	}
}
