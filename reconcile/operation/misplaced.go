package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// findMisplacedGuest finds a guest that is at neither end of this migration, because an abandoned migration took effect
// late and moved it. Every host that is not written off must answer, including hosts that left the spec, and exactly
// one must have the domain, with a stamp from such a migration. It returns the instance as found there, or nil in case
// of any doubt.
func (r *Runner) findMisplacedGuest(ctx context.Context) *state.Instance {
	if r.op.Action != state.Migrate || r.desired == nil {
		return nil
	}
	hosts := map[spec.Address]bool{r.op.From: true, r.op.To: true}
	for address := range r.env.Record.State().Hosts.All() {
		hosts[spec.Address(address)] = true
	}
	for _, address := range append(planner.AbandonedDestinations(r.env.Record.State(), r.inst), r.op.Tried...) {
		hosts[address] = true
	}
	for i := range r.desired.Spec.Hosts {
		hosts[r.desired.Spec.Hosts[i].Address] = true
	}
	var found *state.Instance
	for _, address := range slices.Sorted(maps.Keys(hosts)) {
		d, err := r.findDomain(ctx, address, r.inst.Generation+1)
		if err != nil && isSilent(err) && address != r.op.From && address != r.op.To &&
			planner.WrittenOff(r.env.Record.State(), address) && (!r.isFenced(address) || r.shutOut(ctx, address) == nil) {
			continue
		}
		if err != nil {
			return nil
		}
		if d == nil {
			continue
		}
		if found != nil || address == r.op.From || address == r.op.To || d.Migrating ||
			!r.isFromLateMigration(d, address) {
			return nil
		}
		stamped, err := DecodeStamp(*d.Stamp)
		if err != nil {
			return nil
		}
		moved := *r.inst
		moved.Host, moved.Generation, moved.Disks = address, max(r.inst.Generation, d.Stamp.Generation), stamped.Disks
		moved.SetAssignments(stamped.Assignments())
		found = &moved
	}
	return found
}

// isFromLateMigration reports whether a domain is the result of an abandoned migration, which may be this operation's
// own to an earlier destination. If a redefinition has since raised the record's generation to the domain's or above,
// the domain must also be running.
func (r *Runner) isFromLateMigration(d *hypervisor.Domain, address spec.Address) bool {
	generation := d.Stamp.Generation
	if generation == r.inst.Generation+1 && slices.Contains(r.op.Tried, address) {
		return true
	}
	return (generation > r.inst.Generation || d.Power == hypervisor.PowerRunning) &&
		planner.MigratedLate(r.env.Record.State(), r.inst, address, generation) // Otherwise it was moved by hand.
}

func astrayStep() Step {
	return Step{Name: "astray", Does: "Verify that no abandoned migration has moved the domain to another host.",
		Is: checkNotMisplaced, Do: doNothing}
}

// checkNotMisplaced fails if an abandoned migration took effect late and moved the guest to another host. That can't
// happen once the source's domain is gone, so one check after its removal is enough. An unresponsive host is skipped
// only if it is written off: declared off, or released.
func checkNotMisplaced(ctx context.Context, r *Runner) (bool, error) {
	if r.isCommitted("define") { // A restore has passed this check, and its guest may run.
		return true, nil
	}
	for _, address := range planner.AbandonedDestinations(r.env.Record.State(), r.inst) {
		d, err := r.findDomain(ctx, address, r.inst.Generation+1)
		if err != nil && isSilent(err) {
			st := r.env.Record.State()
			if r.isFenced(address) {
				if err := r.shutOut(ctx, address); err != nil {
					return false, err
				}
			}
			if planner.WrittenOff(st, address) {
				continue
			}
			if hypervisor.SpeakerOf(err) != "" {
				return false, fmt.Errorf("a migration that was given up may have moved it to %s: %w",
					r.hostName(address), err)
			}
			advice := `mode = "fenced"`
			if st.Desired == nil || st.Desired.Index.Hosts[address] == nil {
				advice = "it left the spec: " + advise.Command("takeover -host-gone %s", address)
			}
			return false, fmt.Errorf("a migration that was given up may have moved it to %s, which doesn't answer: "+
				"make it answer, or if it is off, say so (%s): %w",
				r.hostName(address), advice, err)
		}
		if errors.Is(err, ErrForeign) {
			return false, fmt.Errorf("%w; %s", err, advise.Resolve(r.address()))
		}
		if err != nil {
			return false, err
		}
		if d != nil && !d.Power.Active() && r.hasArrivedLate(d, address) { // Housekeeping records only one that runs.
			return false, fmt.Errorf("%w: it is off on %s: a migration that was given up has moved it late",
				ErrFrozen, r.hostName(address))
		}
		if d != nil && d.Power.Active() {
			return false, fmt.Errorf("%w: it is on %s: a migration that was given up has moved it late; plan again",
				ErrInvalid, r.hostName(address))
		}
	}
	return true, nil
}

// hasArrivedLate reports whether a domain that is off has the guest's newest local disks. A live migration leaves a
// definition only if the guest has arrived. An evacuation can't tell that from its own.
func (r *Runner) hasArrivedLate(d *hypervisor.Domain, address spec.Address) bool {
	isLiveMove := func(op *state.Operation) bool {
		return op.Kind == state.Live && op.From == r.inst.Host && (op.To == address || slices.Contains(op.Tried, address))
	}
	return r.op.Action != state.Migrate && r.inst.HasLocalData() && d.Stamp.Generation > r.inst.Generation &&
		slices.ContainsFunc(r.env.Record.State().EndedMigrations(r.inst.Address), isLiveMove)
}
