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
			diffs = append(diffs, plan.AttributeChange{Name: "device." + d.Name, Old: describeDevice(d), New: "none"})
		}
	}
	for _, d := range want {
		if !slices.Contains(have, d) && !isBesidesConsent(have, d) {
			diffs = append(diffs, plan.AttributeChange{Name: "device." + d.Name, Old: "none", New: describeDevice(d)})
		}
	}
	if len(diffs) == 0 && !slices.Equal(have, want) {
		return []plan.AttributeChange{{Name: "device", Old: "(one order)", New: "(another)"}}
	}
	return diffs
}

func describeDevice(d spec.Device) string {
	switch {
	case d.ReadOnly:
		return d.Folder + ", read-only"
	case d.SectorSize != 0:
		return fmt.Sprintf("%s, sectors of %d bytes", d.Disk, d.SectorSize)
	}
	return d.Source()
}

// warnDevicesPending warns of a running guest whose devices are not yet those of its block.
func (u *Updater) warnDevicesPending(inst *fleet.Instance) {
	if inst.Domain == nil || !inst.Domain.Power.Active() || len(inst.Domain.Devices)+len(inst.Want.Devices) == 0 {
		return
	}
	reboot := guard.AdviseReboot(inst)
	warn := func(format string, d spec.Device, advice ...string) {
		u.draft.WarnUnreached(plan.Message{Code: plan.CodeNextStart, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf(format, inst.Address(), d), Detail: advice})
	}
	for _, d := range inst.Want.Devices {
		if !slices.ContainsFunc(inst.Domain.Devices, d.IsGivenBy) {
			warn("%s lacks %s until its next start", d, adviseOnDevice(inst, d), reboot)
		}
	}
	for _, has := range inst.Domain.Devices {
		if !slices.ContainsFunc(inst.Want.Devices, func(d spec.Device) bool { return d.IsGivenBy(has) }) {
			warn("%s keeps %s until its next start", has, reboot)
		}
	}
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
