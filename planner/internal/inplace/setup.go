package inplace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// updateSetup plans to redefine an instance whose CD-ROMs, boot order, properties, patch, devices or SMBIOS UUID
// differ from its block. Media change at once, and the rest at the guest's next start.
func (u *Updater) updateSetup(inst *fleet.Instance) {
	flavor := u.futureFlavor(inst)
	isPlain := inst.Have.Setup == nil && !images.AsksForSetup(u.given, inst.Want)
	if isPlain && len(flavor.Extras()) == 0 && !inst.Rebuilt {
		return
	}
	limits, tuning := u.wantedLimits(inst, flavor)
	security := u.wantedSecurity(inst, flavor)
	if inst.Domain == nil || isPlain && limits.IsZero() && tuning.IsZero() && security == (spec.BootSecurity{}) {
		return
	}
	have, want := inst.Have.Setup.OrNone(), images.WantedSetup(u.given, inst.Want, inst.Have.Setup)
	want.IO, want.Tuning, want.Security = limits, tuning, security
	diffs := slices.Concat(driveChanges(have.Drives, want.Drives), bootChanges(have.Boot, want.Boot),
		ownPropertyChanges(have.Properties, want.Properties), patchChanges(have.Patch, want.Patch),
		limitChanges(&have, want), volumeLimitChanges(&have, want), deviceChanges(have.Devices, want.Devices))
	if was, now := have.SMBIOSUUID, want.SMBIOSUUID; was != now {
		diffs = append(diffs,
			plan.AttributeChange{Name: "smbios_uuid", Old: cmp.Or(was, inst.Have.UUID), New: cmp.Or(now, inst.Have.UUID)})
	}
	u.warnDrivesPending(inst, want.Drives)
	if len(diffs) == 0 || guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "a change of "+diffs[0].Name) ||
		!u.checkOwnProperties(inst, have.Properties) {
		return
	}
	if inst.Domain.Power == observed.PowerSaved { // Its memory belongs to the hardware that it has.
		guard.ReportWrongPower(u.draft, inst, "get another "+diffs[0].Name, "running or stopped")
		return
	}
	j := u.redefinition(inst, state.Reason{Code: plan.ReasonHardware, Message: "its virtual hardware changed"})
	j.Op.Setup = want
	// New filters in the same job may be meant to cut the guest off, so they never wait for a shutdown.
	j.Takes = inst.Domain.Power.Active() && j.Op.Build == nil &&
		slices.ContainsFunc(have.Drives, func(d state.Drive) bool {
			return !d.IsEmpty() && !slices.Contains(want.Drives, d)
		})
	j.Change.Attributes = append(j.Change.Attributes, diffs...)
	if inst.Domain.Power.Active() {
		j.Change.Details = append(j.Change.Details, describeReach(&have, want))
	}
	if len(have.Devices) == 0 && len(want.Devices) > 0 {
		j.Change.Details = append(j.Change.Details, guard.DescribeDevices(inst.Host.Name()))
	}
}

// redefinition returns the instance's new Redefine job, which it adds if there is none yet.
func (u *Updater) redefinition(inst *fleet.Instance, reason state.Reason) *draft.Job {
	for _, j := range u.draft.JobsOf(inst.Address()) {
		if j.Op.Action == state.Redefine && !j.Approved {
			return j
		}
	}
	return u.draft.Act(inst, state.Redefine, plan.ActUpdate, reason)
}

// describeReach says when a running guest notices a new setup.
func describeReach(have, want *state.Setup) string {
	if have.Tuning.CPUShares > 0 && want.Tuning.CPUShares == 0 {
		return "no interruption; it keeps its CPU shares and hardware until its next start, other limits apply at once"
	}
	if have.IO != want.IO || have.Tuning != want.Tuning || !slices.Equal(have.VolumeIO, want.VolumeIO) {
		rest := *want
		rest.IO, rest.Tuning, rest.VolumeIO = have.IO, have.Tuning, have.VolumeIO
		if rest.Equal(have) {
			return "no interruption; the limits apply at once"
		}
		return describeReach(have, &rest) + ", but the limits at once"
	}
	if slices.Equal(have.Drives, want.Drives) {
		return "no interruption; takes effect at its next start"
	}
	return "no interruption; media are ejected and inserted at once, the rest takes effect at its next start"
}

func driveChanges(have, want []state.Drive) (diffs []plan.AttributeChange) {
	if slices.Equal(have, want) {
		return nil
	}
	was, now := describeDrives(have), describeDrives(want)
	if was == now {
		now += " (other content)"
	}
	return []plan.AttributeChange{{Name: "cdrom", Old: was, New: now}}
}

func describeDrives(drives []state.Drive) string {
	var names []string
	for _, d := range drives {
		if d.IsEmpty() {
			names = append(names, "empty")
		} else {
			names = append(names, d.Medium.Image.Short())
		}
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

func bootChanges(have, want []spec.BootDevice) []plan.AttributeChange {
	describe := func(order []spec.BootDevice) string {
		var names []string
		for _, device := range order {
			names = append(names, string(device))
		}
		return cmp.Or(strings.Join(names, ", "), string(spec.BootDisk))
	}
	if was, now := describe(have), describe(want); was != now {
		return []plan.AttributeChange{{Name: "boot_order", Old: was, New: now}}
	}
	return nil
}

func ownPropertyChanges(have, want map[string]string) (diffs []plan.AttributeChange) {
	for _, key := range edits.ChangedKeys(have, want) {
		diffs = append(diffs,
			plan.AttributeChange{Name: key, Old: cmp.Or(have[key], "none"), New: cmp.Or(want[key], "none")})
	}
	return diffs
}

// patchChanges lists the edits that go and come, in full: whoever approves them grants a guest access to its host. If
// an edit has several lines or the order differs, it returns the whole patch as a text, which plans compare by line.
func patchChanges(have, want []spec.XMLEdit) (diffs []plan.AttributeChange) {
	if slices.Equal(have, want) {
		return nil
	}
	var old, now strings.Builder
	for _, e := range have {
		old.WriteString(describeEdit(e) + "\n")
		if !slices.Contains(want, e) {
			diffs = append(diffs, plan.AttributeChange{Name: "xml_patch", Old: describeEdit(e), New: "none"})
		}
	}
	for _, e := range want {
		now.WriteString(describeEdit(e) + "\n")
		if !slices.Contains(have, e) {
			diffs = append(diffs, plan.AttributeChange{Name: "xml_patch", Old: "none", New: describeEdit(e)})
		}
	}
	hasLines := func(d plan.AttributeChange) bool { return strings.Contains(d.Old+d.New, "\n") }
	if len(diffs) == 0 || slices.ContainsFunc(diffs, hasLines) {
		return []plan.AttributeChange{{Name: "xml_patch", Old: old.String(), New: now.String()}}
	}
	return diffs
}

func describeEdit(e spec.XMLEdit) string {
	xml := strings.TrimSpace(e.XML)
	switch {
	case e.Add != "":
		return "add " + xml + " to " + e.Add
	case e.Replace != "":
		return "replace " + e.Replace + " by " + xml
	case e.Remove != "":
		return "remove " + e.Remove
	}
	return fmt.Sprintf("set %s to %q", e.Set, e.Value)
}

// checkOwnProperties reports whether the instance's host supports its edited properties. It warns of properties that
// don't reach an existing guest.
func (u *Updater) checkOwnProperties(inst *fleet.Instance, had map[string]string) bool {
	changed := edits.ChangedKeys(had, inst.Want.Properties)
	if len(changed) == 0 {
		return true
	}
	next := inst.Have.WithSetup(&state.Setup{Properties: inst.Want.Properties})
	hardware := compat.HardwareOf(next.PropertiesWith(u.given.Index.Images[inst.Have.Image]), inst.Want.NICs)
	if lack := u.future.Hosts[inst.Host.Ordinal].MissingHardware(hardware); lack != "" {
		u.draft.Fail(plan.Message{Code: plan.CodeNoValidHost, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s can't get its properties on %s: %s", inst.Address(), inst.Host.Name(), lack)})
		return false
	}
	for _, name := range changed {
		var advice string
		switch {
		case spec.PropertyReach(name) == spec.ReachNew && name != spec.PropertyTPMVersion:
			advice = "An instance keeps the machine type that it was created with."
		case name == "hw_firmware_type" || name == "hw_disk_bus":
			advice = "A system that was installed with the other one may not boot. Take the change back if it doesn't."
		default:
			continue
		}
		u.draft.Warn(plan.Message{Code: plan.CodeProperties, Address: inst.Address(), Source: inst.Source(),
			Summary: fmt.Sprintf("%s: %s changed", inst.Address(), name), Detail: []string{advice}})
	}
	return true
}

// warnDrivesPending warns of media for which a running guest has no drive yet.
func (u *Updater) warnDrivesPending(inst *fleet.Instance, drives []state.Drive) {
	waiting := slices.DeleteFunc(slices.Clone(drives), func(d state.Drive) bool {
		return d.IsEmpty() || slices.Contains(inst.Domain.Drives, d.Slot)
	})
	if len(waiting) == 0 || !inst.Domain.Power.Active() {
		return
	}
	u.draft.WarnUnreached(plan.Message{Code: plan.CodeNextStart, Address: inst.Address(), Source: inst.Source(),
		Summary: fmt.Sprintf("%s has no drive for %s until its next start", inst.Address(), describeDrives(waiting)),
		Detail:  []string{guard.AdviseReboot(inst)}})
}
