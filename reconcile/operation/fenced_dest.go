package operation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk/newest"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// limitIfProvenOff cuts short the wait for a host that a device has proven to be off. An evacuation asks it several
// times.
func (r *Runner) limitIfProvenOff(ctx context.Context, address spec.Address) (context.Context, context.CancelFunc) {
	if len(r.env.Record.State().HostFencing(address).Proof) == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, 500*time.Millisecond)
}

// wasFencedSinceStart reports whether one of the operation's hosts was fenced after this run began. The next run
// handles that case.
func (r *Runner) wasFencedSinceStart() bool {
	hosts := []spec.Address{r.op.From, r.op.To}
	if r.inst != nil {
		hosts = append(hosts, r.inst.Host)
	}
	return slices.ContainsFunc(hosts, func(a spec.Address) bool {
		then := r.modeAtStart(a)
		return then != "" && then != spec.ModeFenced && r.isFenced(a)
	})
}

// endIfDestFenced ends a migration whose destination is fenced and doesn't answer. Nothing runs there, so the source
// decides where the guest belongs. If the guest never left, or was being rebuilt elsewhere, the migration is undone.
// Otherwise the instance is recorded at the dead destination, to be evacuated with the others there.
//
// It reports false if the destination answers, or is the only host with the newest disks.
func (r *Runner) endIfDestFenced(ctx context.Context) (Outcome, bool) {
	if r.op.Action != state.Migrate || !r.isFenced(r.op.To) {
		return Outcome{}, false
	}
	_, destErr := r.findDomain(ctx, r.op.To, r.inst.Generation+1)
	if destErr == nil || !isSilent(destErr) {
		return Outcome{}, false
	}
	if o, parked := r.parkUnlessShutOut(ctx, r.op.To); parked {
		return o, true
	}
	if r.op.Kind == state.RestoreElsewhere && r.isCommitted(state.StepMoved) { // Its newest disks are there.
		return Outcome{End: Complete, Build: r.result()}, true
	}
	s := r.observeMigration(ctx, r.op.To)
	source, err := s.Old.Found, s.Old.Err
	if err != nil && !(isSilent(err) && r.isFenced(r.op.From)) {
		return Outcome{}, false
	}
	if err != nil {
		if o, parked := r.parkUnlessShutOut(ctx, r.op.From); parked {
			return o, true
		}
	}
	if err != nil && r.op.Kind == state.Evacuate && r.op.Reverts && r.isCommitted("define") {
		if err := r.stopRevoking(ctx); err != nil {
			return Outcome{End: Lost, Err: err}, true
		}
		return Outcome{End: Complete, Build: r.result()}, true // The guest may have run on the kept disks.
	}
	mayStay := s.Stage != newest.Current && (s.Old.isAt(On) || s.Old.isAt(Off) && !r.op.Kind.FromDead())
	if mayStay && s.isUndecided() {
		return r.frozenOutcome(s), true
	}
	if r.op.Kind.LeavesDisks() || mayStay && s.Judge() == newest.Old {
		if err := r.endSending(ctx); err != nil { // A copier that is left would keep the guest from starting.
			return Outcome{}, false
		}
		if err := restartIfWasOn(ctx, r); err != nil && !isUnanswered(err) {
			return Outcome{}, false
		}
		if r.op.MovesOntoReplica() && undoLayers(ctx, r, destErr) != nil {
			return Outcome{}, false
		}
		return Outcome{
			End: Undone, Err: fmt.Errorf("%s died on the way: %w", r.hostName(r.op.To), destErr),
			Left: r.strandedDisks(r.op.To),
		}, true
	}
	if r.op.MovesOntoReplica() && s.Stage == newest.Current {
		return r.finishWithoutDest(ctx, s)
	}
	if r.inst.NeedsCopy() || source != nil && !r.removeStaleSource(ctx, source) {
		return Outcome{}, false
	}
	for _, d := range r.inst.Disks {
		if r.inst.IsLooseDrive(d) && !r.isFenced(r.op.From) && r.deleteDisk(ctx, d) != nil {
			r.warn(fmt.Sprintf("its config drive %s may be left on %s", d.Path, r.hostName(r.op.From)))
		}
	}
	moved := r.migratedInstance()
	return Outcome{End: Complete, Build: r.result(), Moved: &moved}, true
}

// adviseOnFencedDest names the way out for a migration that endIfDestFenced has left open.
func (r *Runner) adviseOnFencedDest(o *Outcome) {
	if o.End == Parked && r.op.Action == state.Migrate && r.isFenced(r.op.To) && r.inst.NeedsCopy() &&
		isSilent(o.Err) && RemedyOf(o.Err) == "" {
		o.Err = withRemedy(ReviveHost, fmt.Errorf("%w; the fenced host %s may have the newest disks of %s: bring it back",
			o.Err, r.hostName(r.op.To), r.inst.Address))
	}
}

// removeStaleSource removes the source's domain of a guest that may have run at the destination since. The guest can
// boot from its disks, but the memory left at the source is older than they are. It reports false if the domain is
// still busy or can't be removed.
func (r *Runner) removeStaleSource(ctx context.Context, source *hypervisor.Domain) bool {
	if s := endStateOf(*source); s != Halted && s != Off {
		return false
	}
	return r.removeDomain(ctx, r.op.From, r.inst.Generation) == nil
}
