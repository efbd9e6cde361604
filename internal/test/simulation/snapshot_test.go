package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

func (s *simulation) snapshotGuestWithVolumes() {
	s.askOfAny(planner.Ask{Action: planner.AskSnapshot, AllDisks: true},
		func(in *state.Instance) bool { return len(in.AttachedVolumes()) > 0 })
}

func (s *simulation) snapshotVolume() {
	s.ask(planner.Ask{Action: planner.AskSnapshot, Instance: pick(s, s.workload.storage.volumes).address()})
}

// restoreVolume takes a volume that no guest has back to a snapshot, or else prepares that.
func (s *simulation) restoreVolume() {
	st := s.newestRecord()
	isLone := func(v *state.Volume) bool { return v.Instance == "" && v.Address.Tenant() != clientStack }
	if one := pickFrom(s, st.Snapshots.All(), func(one *state.DiskSnapshot) bool {
		v, ok := st.Volumes.Get(string(one.Volume))
		return ok && isLone(v)
	}); one != nil {
		s.ask(planner.Ask{Action: planner.AskRestore, Instance: one.Volume, Snapshot: one.Address.Short()})
	} else if v := pickFrom(s, st.Volumes.All(), isLone); v != nil {
		s.ask(planner.Ask{Action: planner.AskSnapshot, Instance: v.Address})
	}
}

// copyVolume adds a volume that is made from another or from a snapshot of that, or else deletes the last such volume.
func (s *simulation) copyVolume() string {
	w := s.workload.storage
	if last := w.volumes[len(w.volumes)-1]; last.source != nil {
		w.volumes = w.volumes[:len(w.volumes)-1]
		return "no volume " + last.name
	}
	source := pick(s, w.volumes)
	v := &volume{
		name: fmt.Sprint("copy", s.counts.Steps), of: source.of, holder: s.random.IntN(3) - 1, wanted: true,
		size: source.size, pool: pick(s, pools), source: source, bySnapshot: s.random.IntN(2) == 0,
	}
	w.volumes = append(w.volumes, v)
	return fmt.Sprintf("volume %s in %s from %s; by a snapshot: %t", v.name, v.pool, source.name, v.bySnapshot)
}

// dropCopiesOfUnmade gives up a refused copy if the plan explains why its source isn't made, as for a local volume
// that no guest has.
func (s *simulation) dropCopiesOfUnmade(plan *planner.Plan, refusal planner.Message) {
	if s.workload.storage == nil {
		return
	}
	for _, v := range s.workload.storage.volumes {
		// A copy and its snapshot have the same label.
		if v.source != nil && refusal.Address.Label() == v.name &&
			slices.ContainsFunc(plan.Warnings, func(m planner.Message) bool {
				_, exists := s.newestRecord().Volumes.Get(string(m.Address))
				return m.Address == v.source.address() && m.Code == planner.CodeVolume && !exists
			}) {
			v.wanted = false
			s.log("wanted: no volume %s, because its source isn't made", v.name)
		}
	}
}

// sourceOf returns the disk that a part of a guest's or a volume's snapshot was taken of.
func sourceOf(snapshot *state.DiskSnapshot, part state.SnapshotPart) diskID {
	if part.Of.Volume != "" {
		return diskID{part.Of.Volume, string(hypervisor.DiskVolume)}
	}
	return diskID{snapshot.UUID, part.Of.Name}
}

// wasTaken reports whether a part's disk had the data while the snapshot was taken.
func (s *simulation) wasTaken(snapshot *state.DiskSnapshot, part state.SnapshotPart, data sim.Data) bool {
	for _, op := range s.content.takes {
		if op.Snapshot.Address == snapshot.Address && !snapshot.At.Before(op.Started) && !snapshot.At.After(op.Ended) {
			return s.content.disks[sourceOf(snapshot, part)].had(data, op.Started, op.Ended)
		}
	}
	return false
}

// promiseOfParts is promise for a return to a snapshot of a guest or of a volume. A volume that the snapshot doesn't have
// may get another of its volumes.
func (s *simulation) promiseOfParts(p *permit, id diskID) func(sim.Data) bool {
	snapshot := p.op.SourceSnapshot()
	has := slices.ContainsFunc(snapshot.Parts, func(part state.SnapshotPart) bool { return part.Of.Volume == id.owner })
	parts := slices.DeleteFunc(slices.Clone(snapshot.Parts), func(part state.SnapshotPart) bool {
		return sourceOf(snapshot, part).name != id.name || has && part.Of.Volume != id.owner
	})
	if len(parts) == 0 {
		return nil
	}
	p.reached[id] = p.reached[id] || id.owner != p.guest && !has
	return func(data sim.Data) bool {
		return slices.ContainsFunc(parts, func(part state.SnapshotPart) bool { return s.wasTaken(snapshot, part, data) })
	}
}

// noteFilledVolumes checks the volumes that have just been filled from a snapshot without a guest, and follows them.
func (s *simulation) noteFilledVolumes(st state.State) {
	c, last := &s.content, map[string]*state.Operation{}
	for id, op := range st.Operations.All() {
		switch {
		case op.Phase != state.Done:
		case op.Kind == state.OfDisks:
			c.takes[id] = op
		case (op.Kind == state.FromSnapshot || op.Action == state.RestoreVolume) && !c.filled[id]:
			c.filled[id] = true
			if last[op.Volume.UUID] == nil || op.Ended.After(last[op.Volume.UUID].Ended) {
				last[op.Volume.UUID] = op
			}
		}
	}
	for _, v := range st.Volumes.All() {
		if op := last[v.UUID]; op != nil {
			s.followFilledVolume(op, v.Host.Short(), v.Path)
			delete(last, v.UUID)
		}
	}
	for _, snapshot := range st.Snapshots.All() { // One may be all that is left of a volume.
		for _, part := range snapshot.Parts {
			if op := last[part.Of.Volume]; op != nil && !snapshot.At.Before(op.Ended) {
				s.followFilledVolume(op, snapshot.Host.Short(), part.Disk.Path)
			}
		}
	}
}

// followFilledVolume checks a file that has what an operation has given its volume, and makes that the volume's data.
func (s *simulation) followFilledVolume(op *state.Operation, host, file string) {
	data, err := s.readFile(host, file)
	if err != nil || !s.isOfSource(op, data) {
		s.failf("I2: operation %s has given %s %s: %v", op.ID, op.Volume.Address, s.describeData(data), err)
	}
	id := diskID{op.Volume.UUID, string(hypervisor.DiskVolume)}
	if s.content.disks[id] == nil {
		s.content.disks[id] = &guestDisk{now: &branch{}}
	}
	disk := s.content.disks[id]
	if data != disk.now.data {
		disk.former, disk.now = append(disk.former, disk.now), &branch{data: data}
	}
	disk.note()
}

// checkSnapshots checks that each snapshot of a guest or a volume still has all disks as they were at one instant (I2).
func (s *simulation) checkSnapshots(st state.State) {
	for _, snapshot := range st.Snapshots.All() {
		var held []sim.Data
		for _, part := range snapshot.Parts {
			data, err := s.readFile(snapshot.Host.Short(), part.Disk.Path)
			if held = append(held, data); err != nil || !s.wasTaken(snapshot, part, data) {
				s.failf("I2: %s has %s as its %s: %v", snapshot.Address, s.describeData(data), part.Of.Name, err)
				return
			}
		}
		for i, part := range snapshot.Parts {
			for j, other := range snapshot.Parts {
				_, until := s.content.disks[sourceOf(snapshot, part)].periodOf(held[i])
				if from, _ := s.content.disks[sourceOf(snapshot, other)].periodOf(held[j]); i != j && !from.Before(until) {
					s.failf("I2: the %s in %s is older than the %s", part.Of.Name, snapshot.Address, other.Of.Name)
				}
			}
		}
	}
}

// periodOf returns when a disk may first and last have had data. d may be nil.
func (d *guestDisk) periodOf(data sim.Data) (from, until time.Time) {
	until = time.Now().Add(time.Second)
	if d == nil || data == (sim.Data{}) {
		return from, until
	}
	versions := slices.DeleteFunc(slices.Clone(d.history), func(v version) bool { return v.data != data })
	if data != d.now.data {
		until = versions[len(versions)-1].until
	}
	return versions[0].from, until
}
