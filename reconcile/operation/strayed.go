package operation

import (
	"context"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// strayed finds a guest that is at neither end of this migration because another one, which was given up, has moved it
// late: every host of the fleet was read that isn't written off, those that left the spec too, and exactly one has it,
// running or off, stamped as moved. It returns the instance's record there; nil when anything is in doubt.
func (j *Job) strayed(ctx context.Context) *state.Instance {
	if j.op.Action != state.Migrate || j.desired == nil {
		return nil
	}
	hosts := map[spec.Address]bool{j.op.From: true, j.op.To: true}
	for address := range j.world.Record.State().Hosts.All() {
		hosts[spec.Address(address)] = true
	}
	for _, address := range append(planner.GivenUpTo(j.world.Record.State(), j.inst), j.op.Tried...) {
		hosts[address] = true
	}
	for i := range j.desired.Spec.Hosts {
		hosts[j.desired.Spec.Hosts[i].Address] = true
	}
	var found *state.Instance
	for _, address := range slices.Sorted(maps.Keys(hosts)) {
		d, err := j.own(ctx, address, j.inst.Generation+1)
		if err != nil && silent(err) && address != j.op.From && address != j.op.To &&
			planner.WrittenOff(j.world.Record.State(), address) {
			continue
		}
		if err != nil {
			return nil
		}
		if d == nil {
			continue
		}
		if found != nil || address == j.op.From || address == j.op.To || d.Migrating || !j.broughtLate(d, address) {
			return nil
		}
		stamped, err := Unstamp(*d.Stamp)
		if err != nil {
			return nil
		}
		moved := *j.inst
		moved.Host, moved.Generation, moved.Disks = address, max(j.inst.Generation, d.Stamp.Generation), stamped.Disks
		found = &moved
	}
	return found
}

// broughtLate reports whether a domain is what a migration that was given up brings, this operation's own to another
// host among them. A definition that was put right since has raised the record's generation above the one that the
// migration gave: then it must run.
func (j *Job) broughtLate(d *hypervisor.Domain, address spec.Address) bool {
	generation := d.Stamp.Generation
	if generation == j.inst.Generation+1 && slices.Contains(j.op.Tried, address) {
		return true
	}
	return (generation > j.inst.Generation || d.Power == hypervisor.PowerRunning) &&
		planner.BroughtLate(j.world.Record.State(), j.inst, address, generation) // else somebody has brought it there
}
