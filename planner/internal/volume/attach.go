package volume

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// AttachAtBoot returns the volume disks that a new instance on h boots with, and the jobs that must come first. If a
// volume is unavailable, it adds an error and returns false.
func (l *Ledger) AttachAtBoot(in *spec.Instance, h *fleet.Host) (disks []state.Disk, after []*draft.Job, ok bool) {
	if !l.CheckAtBoot(in, h) {
		return nil, nil, false
	}
	for _, at := range l.renamedLast(bootFirst(in.Attach)) {
		v := l.entries[at.Volume]
		l.createOrGrow(v, h)
		if at.Boot {
			disks = append(disks, v.have.BootDisk())
		} else {
			disks = append(disks, v.have.DiskFor(disks))
			disks[len(disks)-1].Volume.ReadOnly, disks[len(disks)-1].Volume.Bus = at.ReadOnly, at.DiskBus
		}
		after = append(after, v.wait...)
		if l.changesPool(v) && len(l.given.Options.Asks) == 0 {
			l.move(v, in.Address, h, poolReason(v.want.Source))
		}
		v.busy = true
	}
	return disks, after, true
}

// bootFirst moves the boot volume to the front. A backup doesn't say otherwise which volume boots.
func bootFirst(all []spec.Attach) []spec.Attach {
	if i := slices.IndexFunc(all, func(at spec.Attach) bool { return at.Boot }); i > 0 {
		return slices.Concat(all[i:i+1], all[:i], all[i+1:])
	}
	return all
}

// BootImage returns the BootImage of an instance for which AttachAtBoot has succeeded.
func (l *Ledger) BootImage(in *spec.Instance) *state.VolumeImage {
	boot := in.BootVolume()
	if boot == "" {
		return nil
	}
	return cmp.Or(l.entries[boot].have.Image, l.given.State.VolumeImage(boot), &state.VolumeImage{})
}

// CheckAtBoot reports whether a new instance on h can have all its volumes, and adds an error if not. With a nil h it
// checks only what doesn't depend on the host.
func (l *Ledger) CheckAtBoot(in *spec.Instance, h *fleet.Host) bool {
	for _, at := range in.Attach {
		if !l.checkAvailable(in, l.entries[at.Volume], h, false) {
			return false
		}
	}
	return true
}

// checkAvailable reports whether an instance on h can have a volume now, and adds an error if not. If the
// caller fetches the volume, it may be on any host that answers.
func (l *Ledger) checkAvailable(in *spec.Instance, v *entry, h *fleet.Host, fetches bool) bool {
	if v == nil || v.want == nil || l.refuseImpossibleEdit(v) {
		return false
	}
	reason := ""
	switch {
	case in.AttachesReadOnly(v.want.Address) && (!l.wantedPool(v).Shared || !fetches && l.changesPool(v)):
		reason = "a read-only volume must be in a shared pool, and stay there: libvirt can't copy it in a live migration"
	case v.have == nil && l.holds.Has(v.want.Address):
		reason = "that has to be made first"
	case v.have == nil && v.busy:
		reason = "that has to come back from the trash first"
	case v.have == nil && l.refuseWithoutData(v):
		reason = "that has to be restored first"
	case v.have == nil && h != nil && l.barOf(h, l.wantedPool(v)) != "":
		reason = fmt.Sprintf("pool %s of %s %s", l.wantedPool(v).Dir(), h.Name(), l.barOf(h, l.wantedPool(v)))
	case v.have == nil:
		return true
	case v.busy:
		reason = "an operation is still under way on it"
	case v.have.Instance != "" && v.have.Instance != in.Address:
		reason = "it is still attached to " + string(v.have.Instance)
	case h != nil && !v.have.Pool.Shared && v.have.Host != h.Address() && (!fetches || l.AccessHost(v.have) == nil):
		reason = fmt.Sprintf("it is in a local pool of %s, and the instance is on %s",
			l.given.HostName(v.have.Host), h.Name())
	default:
		return true
	}
	l.draft.Fail(plan.Message{Code: plan.CodeVolume, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s can't have %s now: %s", in.Address, v.want.Address, reason)})
	return false
}

// attach attaches a volume to an existing instance, or grows and moves it if it is attached already.
func (l *Ledger) attach(inst *fleet.Instance, v *entry) {
	if v == nil || v.want == nil || inst.Want.Ignores("attach") || l.holds.Has(v.want.Address) {
		return
	}
	if v.have != nil && v.have.Instance == inst.Have.Address {
		if l.refuseImpossibleEdit(v) || l.holds.Has(inst.Address()) || l.refuseReadOnlyEdit(inst, v) {
			return
		}
		l.moveAttached(inst, v)
		if needsGrowth(v) && !guard.RefuseLocked(l.draft, inst, inst.Want.Locked, "to grow "+string(v.want.Address)) {
			l.grow(v, inst.Address(), l.futureHost(inst))
		}
		return
	}
	if inst.Want.BootVolume() == v.want.Address { // guard.RefuseOtherBootDisk has reported it.
		return
	}
	bus := inst.Want.DiskBusOf(v.want.Address)
	if guard.RefuseLocked(l.draft, inst, inst.Want.Locked, "attach") ||
		!l.checkPluggable(inst, "get", v.want.Address, bus) || !l.checkSlot(inst, v.want.Address) ||
		!l.checkAvailable(inst.Want, v, inst.Host, true) {
		return
	}
	h := l.futureHost(inst)
	if !l.fetch(v, h, inst.Address()) {
		v.busy = true
		return
	}
	l.createOrGrow(v, h)
	readOnly, detail := inst.Want.AttachesReadOnly(v.want.Address), string(v.have.Address)
	if readOnly {
		detail += ", read-only"
	}
	var buses map[string]string
	if bus != "" {
		buses, detail = map[string]string{v.have.UUID: bus}, detail+", on "+bus
	}
	l.addJob(v, state.Operation{Action: state.Attach, Instance: inst.Address(), From: h.Address(), Volume: v.have,
		Reason:   state.Reason{Code: plan.ReasonVolume, Message: "attached" + draft.At(inst.Source())},
		ReadOnly: readOnly, Buses: buses,
	}, plan.ActAttach, detail)
	v.busy = true
}

// refuseReadOnlyEdit refuses to change read_only of an attached volume, and to grow or move one that has it.
func (l *Ledger) refuseReadOnlyEdit(inst *fleet.Instance, v *entry) bool {
	has, verb := inst.Have.HasReadOnly(v.have.Address), ""
	switch {
	case v.busy:
		return false
	case has != inst.Want.AttachesReadOnly(v.want.Address):
		verb = "change read_only while it is attached"
	case has && (needsGrowth(v) || l.changesPool(v)):
		verb = "grow or change pools while it is attached read-only"
	default:
		return false
	}
	l.draft.Fail(plan.Message{Code: plan.CodeVolume, Address: v.want.Address, Source: inst.Source(),
		Summary: fmt.Sprintf("%s can't %s", v.want.Address, verb),
		Detail:  []string{fmt.Sprintf("Remove its attach block from %s, apply, and put it back.", inst.Address())}})
	return true
}

// DetachUnwanted detaches the volumes that an instance's block no longer lists.
func (l *Ledger) DetachUnwanted(inst *fleet.Instance) {
	for _, d := range inst.Have.Disks {
		if !d.IsVolume() || d.Volume.Boot {
			continue
		}
		v := l.entries[d.Volume.Address]
		if inst.Want.Attaches(d.Volume.Address) || inst.Want.Ignores("attach") || v == nil || v.have == nil || v.busy ||
			l.holds.Has(d.Volume.Address) {
			continue
		}
		if guard.RefuseLocked(l.draft, inst, inst.Want.Locked, "detach") ||
			!l.checkPluggable(inst, "lose", v.have.Address, d.Volume.Bus) {
			v.busy = true
			continue
		}
		if l.draft.RefuseWithheld(d.Volume.Address) {
			continue
		}
		j := l.addJob(v, state.Operation{
			Action: state.Detach, Instance: inst.Address(), From: inst.Have.Host, Volume: v.have,
			Reason: state.Reason{Code: plan.ReasonVolume, Message: "no longer attached in the spec"},
		}, plan.ActDetach,
			string(v.have.Address))
		j.Takes = inst.Domain.Power.Active() && !mutant.DetachBeforeStop
		v.markDetached()
	}
}

// Release notes that j, a termination or shelving, frees the volumes of an instance. The volumes themselves stay.
// An instance from an old record may list a volume that a takeover has found with another.
func (l *Ledger) Release(in *state.Instance, j *draft.Job) {
	for _, d := range in.AttachedVolumes() {
		if v := l.entries[d.Volume.Address]; v != nil && v.have != nil &&
			(v.have.Instance == in.Address || v.have.Instance == "") {
			v.wait = append(v.wait, j)
			v.markDetached()
		}
	}
}

// checkPluggable reports whether a guest can "get" or "lose" a volume now. A suspended guest must resume with the disks
// that it had, and a paused one cannot release any. A volume with a bus is never hot-plugged.
func (l *Ledger) checkPluggable(inst *fleet.Instance, verb string, address spec.Address, bus string) bool {
	if inst.Domain == nil {
		l.draft.Postpone(inst.Address(), "the change of "+string(address))
		return false
	}
	if guard.RefuseRescued(l.draft, inst, verb+" "+string(address)) {
		return false
	}
	if bus != "" && inst.Domain.Power.Active() && inst.Want.State != spec.Stopped {
		l.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't %s %s while it runs: only virtio is hot-plugged, and its disk_bus is %s",
				inst.Address(), verb, address, bus),
			Detail: []string{`Apply the change together with state = "stopped".`}})
		return false
	}
	if p := inst.Domain.Power; p != observed.PowerSaved && (p != observed.PowerPaused || verb != "lose") &&
		!inst.Domain.Migrating &&
		p != observed.PowerIncoming {
		return true
	}
	l.draft.Fail(plan.Message{Code: plan.CodeTransition, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s is %s and can't %s %s", inst.Address(), fleet.PowerName(inst.Domain.Power),
			verb, address),
		Detail: []string{`It must be running or stopped for that.`}})
	return false
}
