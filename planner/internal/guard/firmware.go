package guard

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// SavedFirmware says what there is of a guest's UEFI variables and TPM state away from its host.
type SavedFirmware struct {
	Noun                     string    // names the parts that are saved; "" if none is
	At                       time.Time // when its host is last known to have had them
	LacksVariables, LacksTPM bool
}

// FindSavedFirmware looks at the record's copy and the backups of a guest, as an evacuation does.
func FindSavedFirmware(given *input.Given, in *state.Instance) (s SavedFirmware) {
	st := given.State
	uefi, version := st.UsesUEFI(in), st.TPMVersion(in)
	if !uefi && version == "" {
		return s
	}
	var variables, tpm bool
	f := st.FirmwareOf(in.UUID)
	if f.HasContent() {
		variables, tpm, s.At = f.Variables.IsSaved(), f.TPM.IsSaved() && f.TPMVersion == version, f.AsOf()
	} else if f != nil && !f.Failed && in.Stopped && f.Host == in.Host && (f.TPMVersion == "" || st.HasUnusedTPM(in)) {
		return s // It has never run.
	}
	if b := st.FirmwareBackup(in, given.BackupsOf(in)); b != nil && (!f.HasContent() || f.Failed || b.At.After(s.At)) {
		if b.At.After(s.At) || variables != uefi || tpm != (version != "") {
			s.At = b.At
		}
		variables, tpm = uefi, version != ""
	}
	s.Noun = state.FirmwareNoun(variables, tpm)
	s.LacksVariables, s.LacksTPM = uefi && !variables, version != "" && !tpm && !st.HasUnusedTPM(in)
	return s
}

// Describe says what the guest would get on another host.
func (s SavedFirmware) Describe(now time.Time) (all []string) {
	if s.Noun != "" {
		all = append(all,
			fmt.Sprintf("%s from a copy that is %s old", s.Noun, phrase.Age(max(time.Minute, now.Sub(s.At)))))
	}
	if s.LacksVariables {
		all = append(all, "there is no copy of its UEFI variables, so it loses its boot entries")
	}
	if s.LacksTPM {
		all = append(all, "it loses the keys in its TPM")
	}
	return all
}

// DescribeFirmware adds to the plan what becomes of UEFI variables and TPM state.
func DescribeFirmware(given *input.Given, out *draft.Draft) {
	for _, j := range out.Jobs {
		if j.Change != nil && !j.Approved && !j.Dropped {
			j.Change.Details = append(slices.Clip(j.Change.Details), describeFirmwareOf(given, &j.Op)...)
		}
	}
	if given.State.Firmware.Len() > 0 && len(given.Options.Asks) == 0 && !given.IsEvacuation() {
		warnOfNewerFirmware(given, out)
	}
}

func describeFirmwareOf(given *input.Given, op *state.Operation) (all []string) {
	st := given.State
	if op.Action == state.Create {
		if op.Kind.Returns() {
			all = describeReturningFirmware(given, op.Build)
		}
		return all
	}
	in, ok := st.Instances.Get(string(op.Instance))
	switch {
	case !ok:
		return nil
	case op.IsRestore() && op.RestoresFirmware(in):
		all = describeRestoredFirmware(given, op, in)
	case op.Kind.FromDead():
		s := FindSavedFirmware(given, in)
		s.LacksTPM = s.LacksTPM && !op.Reverts // The revert of a migration says that itself.
		all = s.Describe(given.Now)
	case op.Kind == state.Rebuilt:
		if f := st.RevertedFirmware(op); f.HasContent() {
			all = []string{fmt.Sprintf("with its %s of %s", f.Noun(), phrase.Time(f.AsOf()))}
		}
	case op.Action == state.RecreateDomain && st.FirmwareOf(in.UUID).HasContent():
		f := st.FirmwareOf(in.UUID)
		saved := SavedFirmware{Noun: f.Noun(), At: f.AsOf()}
		all = []string{"unless its host has newer: " + saved.Describe(given.Now)[0]}
	}
	if op.Action == state.Migrate && st.Firmware.Len() > 0 {
		if left := st.FirmwareFrom(in.UUID, state.FirmwareLeft, op.To); len(left) > 0 {
			all = append(all, fmt.Sprintf("that host died under it, and may have newer %s: if so, a copy is kept",
				left[0].Noun()))
		}
	}
	return all
}

func describeReturningFirmware(given *input.Given, in *state.Instance) []string {
	f := given.State.FirmwareOf(in.UUID)
	switch {
	case f.HasContent() && f.IsFinal():
		return []string{"with its " + f.Noun()}
	case f.HasContent():
		return SavedFirmware{Noun: f.Noun(), At: f.AsOf()}.Describe(given.Now)
	}
	lacks := !f.IsFinal() && in.Found == nil && given.State.UsesUEFI(in)
	return SavedFirmware{LacksVariables: lacks}.Describe(given.Now)
}

func describeRestoredFirmware(given *input.Given, op *state.Operation, in *state.Instance) []string {
	st := given.State
	uefi, version := st.UsesUEFI(in), st.TPMVersion(in)
	has, variables, tpm, kind := state.FirmwareNoun(uefi, version != ""), false, false, "snapshot"
	if has == "" {
		return nil
	}
	if f := st.FirmwareIn(op.SourceSnapshot()); f != nil {
		variables, tpm = f.Variables.IsSaved(), f.TPM.IsSaved() && f.TPMVersion == version
	} else if op.SourceSnapshot() == nil && len(op.Backup.IDs) > 0 {
		if b, ok := st.Backups.Get(op.Backup.IDs[0]); ok {
			had, ofGuest := b.Guest.Properties, b.Instance.Kind() != "volume"
			variables = ofGuest && (strings.EqualFold(had["hw_firmware_type"], "uefi") || in.Arch == "aarch64" ||
				len(in.Setup.OrNone().Patch) > 0)
			tpm, kind = ofGuest && had[spec.PropertyTPMVersion] == version, "backup"
		}
	}
	var all []string
	if noun := state.FirmwareNoun(uefi && variables, version != "" && tpm); noun != "" {
		all = append(all, fmt.Sprintf("with the %s of the %s", noun, kind))
	}
	if lacks := state.FirmwareNoun(uefi && !variables, version != "" && !tpm); lacks != "" {
		if all = append(all, fmt.Sprintf("the %s has no %s", kind, lacks)); op.Kind.FromDead() {
			all = append(all, FindSavedFirmware(given, in).Describe(given.Now)...)
		}
	}
	return all
}

// warnOfNewerFirmware lists the guests that have lately gone on from an older state than the one that was set aside.
func warnOfNewerFirmware(given *input.Given, out *draft.Draft) {
	news := map[string]*state.Firmware{}
	for _, f := range given.State.Firmware.All() {
		if other := news[f.UUID]; f.IsNews(given.Now) && (other == nil || f.Index > other.Index) {
			news[f.UUID] = f
		}
	}
	if len(news) == 0 {
		return
	}
	for _, in := range given.State.Instances.All() {
		if f := news[in.UUID]; f != nil && given.Owns(in.Address) {
			reboot := advise.Command("reboot -firmware %s %s", f.Name, in.Address)
			advice := Advise(Recorded(given, in), plan.Ask{Action: plan.AskReboot},
				"If it misses keys or boot entries, run "+reboot+".")
			out.Warn(plan.Message{Code: plan.CodeProperties, Address: in.Address,
				Summary: fmt.Sprintf("%s had newer %s than it went on with; a copy is kept", in.Address, f.Noun()),
				Detail:  []string{advice + " This warning ends after a week."}})
		}
	}
}

// ReportUnknownFirmware refuses a name under which no copy is set aside, and lists those that are.
func ReportUnknownFirmware(given *input.Given, out *draft.Draft, in *state.Instance, name string) {
	m := plan.Message{Code: plan.CodeTransition, Address: in.Address,
		Summary: fmt.Sprintf("%s has no UEFI variables or TPM state set aside as %q", in.Address, name)}
	for _, f := range given.State.AllFirmware(in.UUID, state.FirmwareAside) {
		m.Detail = append(m.Detail, fmt.Sprintf("%s gives it the %s read on %s.",
			advise.Command("reboot -firmware %s %s", f.Name, in.Address), f.Noun(), phrase.Time(f.At)))
	}
	out.Fail(m)
}
