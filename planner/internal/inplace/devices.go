package inplace

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// deviceChanges lists the devices that go and come.
func deviceChanges(have, want []spec.Device) (diffs []plan.AttributeChange) {
	isBesidesConsent := func(all []spec.Device, d spec.Device) bool {
		d.AllowSetuid = !d.AllowSetuid
		return slices.Contains(all, d)
	}
	for _, d := range have {
		if isBesidesConsent(want, d) {
			diffs = append(diffs, plan.AttributeChange{Name: "device." + d.Name + ".allow_setuid",
				Old: fmt.Sprint(d.AllowSetuid), New: fmt.Sprint(!d.AllowSetuid)})
		} else if !slices.Contains(want, d) {
			diffs = append(diffs, plan.AttributeChange{Name: "device." + d.Name, Old: d.Source(), New: "none"})
		}
	}
	for _, d := range want {
		if !slices.Contains(have, d) && !isBesidesConsent(have, d) {
			diffs = append(diffs, plan.AttributeChange{Name: "device." + d.Name, Old: "none", New: d.Source()})
		}
	}
	if len(diffs) == 0 && !slices.Equal(have, want) {
		return []plan.AttributeChange{{Name: "device", Old: "(one order)", New: "(another)"}}
	}
	return diffs
}

// warnDevicesPending warns of a running guest whose devices are not yet those of its block.
func (u *Updater) warnDevicesPending(inst *fleet.Instance) {
	if inst.Domain == nil || !inst.Domain.Power.Active() || len(inst.Domain.Devices)+len(inst.Want.Devices) == 0 {
		return
	}
	reboot := guard.AdviseReboot(inst)
	warn := func(format string, these, others []spec.Device, advice func(spec.Device) []string) {
		for _, d := range these {
			if !slices.ContainsFunc(others, func(other spec.Device) bool { return other.Source() == d.Source() }) {
				u.draft.WarnUnreached(plan.Message{Code: plan.CodeNextStart, Address: inst.Address(), Source: inst.Source(),
					Summary: fmt.Sprintf(format, inst.Address(), d), Detail: advice(d)})
			}
		}
	}
	warn("%s lacks %s until its next start", inst.Want.Devices, inst.Domain.Devices,
		func(d spec.Device) []string { return []string{adviseOnDevice(inst, d), reboot} })
	warn("%s keeps %s until its next start", inst.Domain.Devices, inst.Want.Devices,
		func(spec.Device) []string { return []string{reboot} })
}

// adviseOnDevice says what must hold before a start gives a guest a device. A plan doesn't know whether the host has it.
func adviseOnDevice(inst *fleet.Instance, d spec.Device) string {
	needs := "First, the device must exist on " + inst.Host.Name()
	if d.USB != "" {
		needs = "First, the device must be plugged into " + inst.Host.Name()
	}
	if !slices.Contains(inst.Have.Setup.OrNone().Devices, d) {
		needs += ", and an apply must have added it"
	}
	return needs + "."
}
