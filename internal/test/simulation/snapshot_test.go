package simulation

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// churnSnapshots takes, restores, moves or deletes a snapshot. It prefers the guests that have some, so that chains grow and
// branch.
func (s *simulation) churnSnapshots() {
	st := s.newestRecord()
	one := pickFrom(s, st.Snapshots.All(), func(one *state.DiskSnapshot) bool { return one.Asked && len(one.Parts) > 0 })
	switch n := s.random.IntN(20); {
	case st.Desired == nil:
	case one == nil || n < 2:
		s.askOfAny(plan.Ask{Action: plan.AskSnapshot, AllDisks: true}, nil)
	case n < 7:
		s.ask(plan.Ask{Action: plan.AskSnapshot, Instance: one.Of(), AllDisks: one.AllDisks})
	case n < 10:
		s.ask(plan.Ask{Action: plan.AskRestore, Instance: one.Of(), Snapshot: one.Address.Short()})
	case n < 11:
		s.ask(plan.Ask{Action: plan.AskSnapshot, Instance: one.Address, Name: fmt.Sprint("download-", s.counts.Steps),
			Download: true, Disk: pick(s, one.Parts).Of.Name})
	case n < 12:
		s.inject(sim.Fault{Kind: sim.Break, Method: "FillBase", Times: 1})
	case n < 13 && one.Instance != "":
		s.ask(plan.Ask{Action: plan.AskMigrate, Instance: one.Instance, Cold: s.random.IntN(2) == 0})
	case n < 14:
		ask := plan.Ask{Action: plan.AskMoveSnapshot, Instance: one.Address}
		if !st.IsLeftBehind(one) {
			ask.Host = pick(s, st.Desired.Spec.Hosts).Address
		}
		s.ask(ask)
	case n < 18:
		s.ask(plan.Ask{Action: plan.AskDiscard, Instance: one.Address})
		fallthrough
	default:
		s.purgeAmong(s.newestRecord().TrashedBases())
	}
}

func (s *simulation) snapshotGuestWithVolumes() {
	s.askOfAny(plan.Ask{Action: plan.AskSnapshot, AllDisks: true},
		func(in *state.Instance) bool { return len(in.AttachedVolumes()) > 0 })
}

func (s *simulation) snapshotVolume() {
	s.ask(plan.Ask{Action: plan.AskSnapshot, Instance: pick(s, s.workload.storage.volumes).address()})
}

// restoreVolume takes a volume that no guest has back to a snapshot, or else prepares that.
func (s *simulation) restoreVolume() {
	st := s.newestRecord()
	isLone := func(v *state.Volume) bool { return v.Instance == "" && v.Address.Tenant() != clientStack }
	if one := pickFrom(s, st.Snapshots.All(), func(one *state.DiskSnapshot) bool {
		v, ok := st.Volumes.Get(string(one.Volume))
		return ok && isLone(v)
	}); one != nil {
		s.ask(plan.Ask{Action: plan.AskRestore, Instance: one.Volume, Snapshot: one.Address.Short()})
	} else if v := pickFrom(s, st.Volumes.All(), isLone); v != nil {
		s.ask(plan.Ask{Action: plan.AskSnapshot, Instance: v.Address})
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
func (s *simulation) dropCopiesOfUnmade(p *plan.Plan, refusal plan.Message) {
	if s.workload.storage == nil {
		return
	}
	for _, v := range s.workload.storage.volumes {
		// A copy and its snapshot have the same label.
		if v.source != nil && refusal.Address.Label() == v.name &&
			slices.ContainsFunc(p.Warnings, func(m plan.Message) bool {
				_, exists := s.newestRecord().Volumes.Get(string(m.Address))
				return m.Address == v.source.address() && m.Code == plan.CodeVolume && !exists
			}) {
			v.wanted = false
			s.log("wanted: no volume %s, because its source isn't made", v.name)
		}
	}
}
