package planner

import (
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/capacity"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// endMaintenance returns the record and the observation as they would be if all drains and the roll were over, and
// their hosts were back. ok is false if there are none.
func endMaintenance(st state.State, obs *observed.Fleet) (_ state.State, _ *observed.Fleet, ok bool) {
	if st.Desired == nil || obs.Hosts == nil {
		return st, obs, false
	}
	s, seen := *st.Desired.Spec, *obs
	s.Hosts, seen.Hosts = slices.Clone(s.Hosts), maps.Clone(seen.Hosts)
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !st.IsInMaintenance(h) {
			continue
		}
		recorded, isKnown := st.Hosts.Get(string(h.Address))
		if o := seen.Hosts[h.Address]; isKnown && st.MayBeOff(h) && (o == nil || !o.Reachable) {
			back := &observed.Host{Reachable: true, Claimed: recorded.Claimed, Inventory: recorded.Inventory}
			back.LastSeen, back.Gaps.UnlistedBridges = obs.At, true // The record lacks the bridges of Open vSwitch.
			seen.Hosts[h.Address] = back
		}
		if ok = true; st.ModeOf(h) == spec.ModeDrain {
			h.Mode = spec.ModeActive
		}
	}
	if !ok && st.Roll == nil {
		return st, obs, false
	}
	return withSpec(st, &s, nil), &seen, true
}

// UnabsorbedLosses names the hosts for whose guests no places would be found, as CapacityOf does. lasting has those for
// which no drain or roll is the cause.
func UnabsorbedLosses(st state.State, obs *observed.Fleet) (all, lasting []string) {
	all = findUnabsorbed(st, obs)
	if len(all) == 0 {
		return nil, nil
	}
	crowded := findCrowded(st)
	st, obs, ok := endMaintenance(st, obs)
	if !ok {
		return all, all
	}
	lasting = slices.Clone(all)
	for _, after := range []state.State{st, withoutReplicas(st, crowded)} {
		if len(lasting) > 0 {
			failing := findUnabsorbed(after, obs)
			lasting = slices.DeleteFunc(lasting, func(name string) bool { return !slices.Contains(failing, name) })
		}
	}
	return all, lasting
}

// findCrowded returns the hosts with guests that have come from a host which is drained, or is part of the roll.
func findCrowded(st state.State) map[spec.Address]bool {
	crowded := map[spec.Address]bool{}
	for _, in := range st.Instances.All() {
		if p, ok := st.Placements.Get(in.UUID); ok && p.Action == state.Migrate && st.Desired != nil {
			from := st.Desired.Index.Hosts[p.From]
			crowded[in.Host] = crowded[in.Host] || st.IsInMaintenance(from) || st.Roll.StageOf(from) == state.RollDone
		}
	}
	return crowded
}

// withoutReplicas frees guests from the hosts of their replicas, if maintenance has crowded those. Only the room of the
// whole fleet then shows what was lacking before.
func withoutReplicas(st state.State, crowded map[spec.Address]bool) state.State {
	for key, r := range st.Replicas.All() {
		if crowded[r.Host] {
			st.Replicas = st.Replicas.Without(key)
		}
	}
	return st
}

func findUnabsorbed(st state.State, obs *observed.Fleet) []string {
	given := input.New(st, obs, time.Time{}, plan.Options{})
	d := surveyDecided(given)
	return capacity.FindUnabsorbed(given, d.hosts, d.picker, d.future, d.out)
}

// markWork sets Passing for the guests that wait for an operation of their own, or for their replica to be filled.
func markWork(st state.State, all []plan.Failover) {
	isWorkedOn := map[spec.Address]bool{}
	for op := range st.Open() {
		isWorkedOn[op.Instance] = isWorkedOn[op.Instance] || !op.IsScheduledCopy()
	}
	for _, f := range all {
		for k, g := range f.Guests {
			in, _ := st.Instances.Get(string(g.Address))
			switch r := st.ReplicaOf(in); g.Outcome {
			case plan.WaitsUnsettled:
				f.Guests[k].Passing = isWorkedOn[g.Address] && in.Phase != state.Frozen
			case plan.WaitsBackup, plan.WaitsReplica:
				want := st.Desired.Index.Instances[g.Address]
				f.Guests[k].Passing = want.Replica != nil &&
					(r == nil && isWorkedOn[g.Address] || r != nil && !r.Copy.Covers(st.KeptInReplica(in)))
			}
		}
	}
}

// markMaintenance sets Passing for the guests that would come back if all drains and the roll were over.
func markMaintenance(st state.State, obs *observed.Fleet, now time.Time, o plan.FailoverOptions, all []plan.Failover) {
	crowded := findCrowded(st)
	st, obs, ok := endMaintenance(st, obs)
	if !ok {
		return
	}
	var unabsorbed []string
	isCounted, returns := false, map[spec.Address]bool{}
	for _, f := range rehearseLosses(st, obs, now, o) {
		for _, g := range f.Guests {
			in, _ := st.Instances.Get(string(g.Address))
			returns[g.Address] = g.To != "" && !f.HasLastingObstacle()
			if r := st.ReplicaOf(in); g.Outcome != plan.WaitsRoom || r == nil || !crowded[r.Host] || f.HasLastingObstacle() {
				continue
			}
			if !isCounted {
				unabsorbed, isCounted = findUnabsorbed(withoutReplicas(st, crowded), obs), true
			}
			returns[g.Address] = !slices.Contains(unabsorbed, f.Name)
		}
	}
	for _, f := range all {
		for k, g := range f.Guests {
			f.Guests[k].Passing = g.Passing || f.Strands(g) && returns[g.Address]
		}
	}
}
