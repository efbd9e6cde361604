package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// stepUnplug is committed before any NIC is plugged in, because a new NIC may have the MAC of an old one.
const stepUnplug = "unplug"

// rewireSteps give a guest other NICs. The definition changes last, so that a refusal leaves the instance as it was.
// The record releases the old addresses only when all steps are done.
func rewireSteps() []Step {
	return []Step{
		checkDomainStep(),
		{Name: stepUnplug, Does: "Ask a running guest to release the NICs that go or change their network, VLAN or " +
			"MAC. Fail if it doesn't in time.", Do: unplugOldNICs, Undo: plugOldNICs, Committed: true},
		{Name: "plug", Does: "Hot-plug the new NICs. One that finds no free slot comes with the next start.",
			Do: plugNewNICs, Undo: unplugNewNICs},
		{Name: "link", Does: "Take the links of a running guest's NICs down or up, where the blocks have changed.",
			Do: setLinks, Undo: asBeforeRewire(func(ctx context.Context, r *Runner) error {
				return r.tolerateRefusal(setLinks(ctx, r))
			})},
		{Name: "config-drive", Does: "Rewrite the config drive in its place.", Do: updateConfigDrive,
			Undo: asBeforeRewire(updateConfigDrive)},
		{Name: "define", Does: "Replace the persistent definition and the network filters.", Is: hasGeneration,
			Do: defineDomain, Undo: asBeforeRewire(redefineAsBefore)},
		{Name: "stamp", Does: "Write the stamp into the running domain too.", Do: restamp},
		replugStep(),
	}
}

// asBeforeRewire returns do for the instance as it is recorded, without the NICs whose networks have left the spec.
func asBeforeRewire(do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		recorded, err := r.recordedInstance()
		if err != nil {
			return err
		}
		before := *r
		before.inst = r.inst.Rewired(recorded)
		before.inst.NICs = slices.DeleteFunc(before.inst.NICs, func(n state.NIC) bool {
			return r.desired.Index.Networks[n.Network] == nil
		})
		// The host is left as it is if the spec no longer describes the old instance. The next plan tries again.
		if err := do(ctx, &before); !errors.Is(err, ErrInvalid) {
			return err
		}
		return nil
	}
}

// exchangedNICs returns the NICs to remove and the NICs to add. The operation's Build is read from the record, where
// renames of networks reach it and the instance alike.
func (r *Runner) exchangedNICs() (old, fresh []state.NIC, err error) {
	st := r.env.Record.State()
	op, ok := st.Operations.Get(r.op.ID)
	if !ok {
		return nil, nil, fmt.Errorf("%w: operation %s is not in the record", ErrInvalid, r.op.ID)
	}
	recorded, ok := st.Instances.Get(string(op.Instance))
	if !ok {
		return nil, nil, fmt.Errorf("%w: %s is not in the record", ErrInvalid, op.Instance)
	}
	return state.CardsOnlyIn(recorded.NICs, op.Build.NICs), state.CardsOnlyIn(op.Build.NICs, recorded.NICs), nil
}

func unplugOldNICs(ctx context.Context, r *Runner) error {
	if _, err := r.definition(r.inst); err != nil { // Nothing is taken away for NICs that can't be had.
		return err
	}
	old, _, err := r.exchangedNICs()
	if err != nil {
		return err
	}
	return r.unplugNICs(ctx, old)
}

func plugNewNICs(ctx context.Context, r *Runner) error {
	_, fresh, err := r.exchangedNICs()
	if err == nil {
		err = r.reserveAddresses(ctx, r.inst.Host)
	}
	if err != nil {
		return err
	}
	return r.plugNICs(ctx, fresh)
}

// unplugNewNICs takes the new NICs away again. A guest may keep one until it stops: it is told no address for it.
func unplugNewNICs(ctx context.Context, r *Runner) error {
	_, fresh, err := r.exchangedNICs()
	if err != nil || !r.isCommitted(stepUnplug) {
		return err
	}
	return r.tolerateRefusal(r.unplugNICs(ctx, fresh))
}

// droppedMACs returns the NICs that a rewire, or its undo, takes out of an adopted guest's definition. All others that
// inst lacks are its owner's.
func (r *Runner) droppedMACs(inst *state.Instance) (macs []string) {
	if r.op.Action != state.Rewire || inst.Found == nil {
		return nil
	}
	candidates := r.op.Build.NICs
	if recorded, err := r.recordedInstance(); err == nil && slices.Equal(inst.NICs, candidates) {
		candidates = recorded.NICs
	}
	for _, n := range candidates {
		if !slices.ContainsFunc(inst.NICs, func(o state.NIC) bool { return o.MAC == n.MAC }) {
			macs = append(macs, n.MAC)
		}
	}
	return macs
}

// plugOldNICs plugs the released NICs back in. A NIC that the host refuses comes back with the next start.
func plugOldNICs(ctx context.Context, r *Runner) error {
	old, _, err := r.exchangedNICs()
	if err != nil {
		return err
	}
	return asBeforeRewire(func(ctx context.Context, before *Runner) error {
		return r.tolerateRefusal(before.plugNICs(ctx, old))
	})(ctx, r)
}

// changesLink reports whether the operation connects or disconnects the NIC with a MAC address.
func (r *Runner) changesLink(mac string) bool {
	if r.op.Action != state.Rewire {
		return false
	}
	isDown := func(n state.NIC) bool { return n.MAC == mac && n.Disconnected }
	recorded, err := r.recordedInstance()
	return err == nil && slices.ContainsFunc(recorded.NICs, isDown) != slices.ContainsFunc(r.op.Build.NICs, isDown)
}

// setLinks fails if the host refuses. Somebody may rely on a guest being cut off.
func setLinks(ctx context.Context, r *Runner) error {
	if !slices.ContainsFunc(r.inst.NICs, func(n state.NIC) bool { return r.changesLink(n.MAC) }) {
		return nil
	}
	d, err := r.requireDomain(ctx)
	if err != nil || !d.Power.Active() {
		return err
	}
	nics, err := r.nics(r.inst, r.inst.Host)
	for _, nic := range nics {
		if err == nil && r.changesLink(nic.MAC) && hasMAC(d, state.NIC{MAC: nic.MAC}) {
			err = r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error { return h.PlugNIC(ctx, r.inst.UUID, nic) })
		}
	}
	return err
}

// errKeepsNIC says that a guest didn't release a NIC in time.
var errKeepsNIC = errors.New("the guest doesn't let go")

// tolerateRefusal turns a refusal of the guest or its host into a warning, so that an undo comes to an end.
func (r *Runner) tolerateRefusal(err error) error {
	if errors.Is(err, errKeepsNIC) || errors.Is(err, hypervisor.ErrRefused) ||
		errors.Is(err, hypervisor.ErrUnsupported) || errors.Is(err, hypervisor.ErrNotFound) {
		r.report(planner.Progress{Step: state.StepWarning, Message: "until its next start: " + err.Error()})
		return nil
	}
	return err
}

// plugNICs hot-plugs those of nics that the instance has and its running guest lacks.
func (r *Runner) plugNICs(ctx context.Context, nics []state.NIC) error {
	d, err := r.requireDomain(ctx)
	if err != nil || !d.Power.Active() {
		return err
	}
	def, err := r.definition(r.inst)
	if err != nil {
		return err
	}
	for _, n := range r.inst.NICs {
		if hasMAC(d, n) || !slices.ContainsFunc(nics, func(o state.NIC) bool { return o.MAC == n.MAC }) {
			continue
		}
		err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error { return h.AttachNIC(ctx, def, n.MAC) })
		switch {
		case errors.Is(err, hypervisor.ErrNoSlot):
			r.report(planner.Progress{Step: state.StepWarning,
				Message: "the running guest has no free slot for " + n.Name + ", which comes with its next start"})
		case err != nil && !errors.Is(err, hypervisor.ErrExists):
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	return nil
}

func hasMAC(d *hypervisor.Domain, n state.NIC) bool {
	return slices.ContainsFunc(d.MACs, func(mac string) bool { return strings.EqualFold(mac, n.MAC) })
}

// unplugNICs repeats the requests until a running guest has released the NICs, and fails if that takes too long.
func (r *Runner) unplugNICs(ctx context.Context, nics []state.NIC) error {
	began := time.Now()
	var asked time.Time
	for {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return err
		}
		kept := slices.DeleteFunc(slices.Clone(nics), func(n state.NIC) bool { return !hasMAC(d, n) })
		switch {
		case d.Power == hypervisor.PowerSaved:
			return fmt.Errorf("%w of its NICs while it is suspended", errKeepsNIC)
		case !d.Power.Active() || len(kept) == 0:
			return nil
		case time.Since(began) > max(r.shutdownTimeout(), r.times.Off):
			return fmt.Errorf(`%w of %s within its shutdown_timeout: `+
				`is it still booting, or without PCI hot-plug? It keeps its NICs. `+
				`Try again, or apply the change together with state = "stopped"`, errKeepsNIC, kept[0].Name)
		case time.Since(asked) >= r.times.Resend:
			if err := r.askToRelease(ctx, kept); err != nil {
				return err
			}
			asked = time.Now()
		}
		if err := r.access().Wait(ctx, r.pollInterval(began)); err != nil {
			return err
		}
	}
}

func (r *Runner) askToRelease(ctx context.Context, nics []state.NIC) error {
	for _, n := range nics {
		err := r.changeDomain(ctx, r.inst.Host, func(h hypervisor.Host) error {
			return h.DetachNIC(ctx, r.inst.UUID, n.MAC)
		})
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) && !errors.Is(err, hypervisor.ErrRefused) {
			return err // ErrRefused is tolerated because it also means that a request is pending.
		}
	}
	return nil
}
