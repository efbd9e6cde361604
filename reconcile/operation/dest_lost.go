package operation

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// saidOff reports whether somebody's word is in force that a host is off.
func (j *Job) saidOff(address spec.Address) bool {
	h := j.world.Record.State().Desired.Index.Hosts[address]
	return h != nil && h.Mode == spec.ModeFenced
}

// offSince reports whether a host of the operation is said to be off since this run began. The next run knows what to
// do then.
func (j *Job) offSince() bool {
	hosts := []spec.Address{j.op.From, j.op.To}
	if j.inst != nil {
		hosts = append(hosts, j.inst.Host)
	}
	return slices.ContainsFunc(hosts, func(a spec.Address) bool {
		then := j.desired.Index.Hosts[a]
		return then != nil && then.Mode != spec.ModeFenced && j.saidOff(a)
	})
}

// destLost ends a migration whose destination died, once somebody says that it is off. Nothing runs there any more, so
// the source tells where the guest belongs. If it never left, it goes on there, and what was to be made anew still is.
// Else it is recorded at the dead destination, and evacuated like all that was there. It reports false when the
// destination answers, or alone has the newest disks.
func (j *Job) destLost(ctx context.Context) (Outcome, bool) {
	if j.op.Action != state.Migrate || !j.saidOff(j.op.To) {
		return Outcome{}, false
	}
	_, lost := j.own(ctx, j.op.To, j.inst.Generation+1)
	if lost == nil || !silent(lost) {
		return Outcome{}, false
	}
	source, err := j.own(ctx, j.op.From, j.inst.Generation)
	if err != nil && !(silent(err) && j.saidOff(j.op.From)) {
		return Outcome{}, false
	}
	if j.op.Kind == state.RebuildElsewhere || source != nil && j.neverLeft(source) {
		if err := runAgain(ctx, j); err != nil && !silent(err) {
			return Outcome{}, false
		}
		return Outcome{
			End: Undone, Err: fmt.Errorf("%s died on the way: %w", j.hostName(j.op.To), lost), Left: j.triedDisks(),
		}, true
	}
	if !j.inst.Pool.Shared || source != nil && !j.leaveForGood(ctx, source) {
		return Outcome{}, false
	}
	moved := j.movedRecord()
	return Outcome{End: Complete, Build: j.result(), Moved: &moved}, true
}

// triedDisks are the files that the tries may have made at the destination.
func (j *Job) triedDisks() []state.Disk {
	if j.world.Record.State().Level < state.LevelLifecycle { // not every member could read of them
		return nil
	}
	var disks []state.Disk
	for _, token := range j.tries() {
		disks = append(disks, slices.DeleteFunc(j.disksOf(token), func(d state.Disk) bool { return d.IsVolume() })...)
		if !j.did("apart") {
			disks = append(disks, state.Disk{
				Role: string(roleProbe), Path: path.Join(j.inst.Pool.Path, j.probe(token)), Format: "raw",
			})
		}
	}
	return disks
}

// neverLeft reports that the guest belongs to the source: it runs there, or is off and was never seen to run at the
// destination.
func (j *Job) neverLeft(source *hypervisor.Domain) bool {
	switch sighting(*source) {
	case On:
		return !j.did(landedStep)
	case Off:
		return !j.op.Kind.FromDead() && !j.did(landedStep) && !j.did(leavingStep)
	}
	return false
}

// leaveForGood removes what the source still has of a guest that may have run at the destination since: on its disks it
// can boot, but the memory that is left here is older than they are. It reports false when something is still under
// way.
func (j *Job) leaveForGood(ctx context.Context, source *hypervisor.Domain) bool {
	if s := sighting(*source); s != Halted && s != Off {
		return false
	}
	return j.remove(ctx, j.op.From, j.inst.Generation) == nil
}
