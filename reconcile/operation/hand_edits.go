package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// dropsEdits reports whether it was approved to undo what was edited by hand in the guest's definition. An operation
// that comes before that one drops the edits too, so that the guest doesn't boot with them once more.
func (r *Runner) dropsEdits() bool {
	if plan.UndoesEdits(&r.op) {
		return true
	}
	if len(r.seen.Edits) == 0 {
		return false
	}
	for op := range r.env.Record.State().Open() {
		if op.Instance == r.op.Instance && plan.UndoesEdits(op) {
			return true
		}
	}
	return false
}

// travellingEdits returns the edits that a guest takes along in a cold migration to the host of inst.
func (r *Runner) travellingEdits(inst *state.Instance) []hypervisor.HandEdit {
	if r.op.Action != state.Migrate || inst.Host == r.inst.Host {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.seen.Edits), func(e hypervisor.HandEdit) bool { return e.Tied })
}

// wouldLoseEdits reports whether a new definition would drop edits of a domain that is off, although nobody has
// approved that.
func (r *Runner) wouldLoseEdits(d *hypervisor.Domain) bool {
	return slices.ContainsFunc(d.Edits, func(e hypervisor.HandEdit) bool { return !e.IsKept() }) && !r.dropsEdits()
}

// defineForBoot is defineDomain, except that a guest boots as it is defined if its edits don't fit a new definition.
func defineForBoot(ctx context.Context, r *Runner) error {
	err := defineDomain(ctx, r)
	if errors.Is(err, hypervisor.ErrEditsRefused) {
		r.log.Warn("the guest keeps its definition", "error", err)
		return nil
	}
	return err
}

// redefine is defineDomain, unless the operation only switches autostart. That leaves all edits as they are.
func redefine(ctx context.Context, r *Runner) error {
	if !plan.KeepsDefinition(&r.op) {
		return defineDomain(ctx, r)
	}
	st := r.env.Record.State()
	in, ok := st.Instances.Get(string(r.addressIn(st)))
	return r.setAutostart(ctx, r.inst.Host, ok && st.WantsAutostart(in))
}
